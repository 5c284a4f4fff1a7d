package chunks

import (
	"math"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
)

// Manager holds the parts for one term; the package comment describes them. On a standby only Servers and Registry may
// be used.
type Manager struct {
	Servers      *Servers
	Replicas     *Replicas
	Disks        *Disks
	Health       *Health
	Placer       *Placer
	Replicator   *Replicator
	Recovery     *Recovery
	Leases       *Leases
	Maintenance  *Maintenance
	Registry     *Registry
	Decommission *Decommission
	Drains       *Drains
	Salvage      *Salvage
	Census       *Census
	Topology     *Topology
	Limits       *Limits
	Reserve      *Reserve
	Capacity     *Capacity
	Freeing      Freeing
	ClassCensus  *ClassCensus
	Revocations  *Revocations
	Tokens       *Tokens
	Coding       *Coding
	Converter    *Converter
	Streams      *Streams
	Rollback     *Rollback
	Adopter      *Adopter
	Unknown      *Unknown
	Verifier     *Verifier
	Audits       *Audits
	Logs         *Logs

	term   *term
	absent rollCall

	reclassifier *reclassifier
	reservations *reservations
}

// New makes the Manager of a master that does not lead.
func New(host Host, cfg Config) *Manager {
	return assemble(&term{host: host, cfg: &cfg, log: cfg.Log}, ownAddress{})
}

func assemble(t *term, own ownAddress) *Manager {
	servers := newServers(t, own)
	t.rollback = newRollback(t, servers)
	orders := &orders{term: t, servers: servers}
	tokens := newTokens(t, servers, orders)
	replicas := newReplicas(t, servers, tokens)
	disks := newDisks(t, orders, replicas)
	topology := newTopology(t, servers, replicas.locator, disks)
	health := newHealth(t, servers, replicas)
	orders.rescuer = &rescuer{orders: orders, plan: replicas.plan, disks: disks, health: health}
	capacity := &Capacity{servers: servers, replicas: replicas, known: map[capacityKey]capacityOf{}}
	placer := &Placer{term: t, servers: servers, plan: replicas.plan, health: health, capacity: capacity}
	reservations := &reservations{term: t, servers: servers, replicas: replicas}
	origins := &origins{term: t, servers: servers, orders: orders, replicas: replicas}
	recoder := &recoder{term: t, orders: orders, replicas: replicas, reservations: reservations, origins: origins}
	replicator := newReplicator(t, servers, orders, replicas, recoder)
	versions := newVersions(t, servers, orders, replicas, disks, placer)
	recovery := newRecovery(t, servers, orders, replicas, disks, versions)
	maintenance := newMaintenance(t, servers, replicas)
	clones := newClones(origins)
	adopter := newAdopter(recoder, recovery)
	coding := &Coding{term: t, servers: servers, plan: replicas.plan}
	converter := newConverter(coding, replicator, health, recovery, clones)
	replicator.trimmer.converter = converter
	replicas.awaitsCoding = converter.finder.awaitsCoding
	streams := &Streams{
		term: t, replicas: replicas, health: health, recovery: recovery, versions: versions, coding: coding,
		reservations: reservations, recoder: recoder, byChunk: map[chunk.ID]*stream{},
	}
	audits := newAudits(newComparer(t, orders, replicas), newVerifier(recoder))
	replicas.doubted, recovery.awaitsPeers = audits.undecided, audits.awaitsPeers
	revocations := &Revocations{term: t, servers: servers, orders: orders, tokens: tokens}
	registry := &Registry{
		term: t, servers: servers, orders: orders, replicas: replicas, disks: disks, health: health,
		recovery: recovery, clones: clones, conflicts: conflicts{}, topology: topology,
		revocations: revocations, audits: audits,
		absences: &absences{term: t, servers: servers, versions: versions, passed: t.begun, logging: map[chunk.Server]bool{}},
	}
	reclassifier := &reclassifier{term: t, replicas: replicas, finder: converter.finder}
	replicas.classes.reclassifier = reclassifier
	census := &Census{term: t, servers: servers, replicas: replicas, disks: disks, converter: converter}
	drains := &Drains{term: t, servers: servers, replicas: replicas, disks: disks, replicator: replicator, census: census}
	drains.init(orders, clones)
	return &Manager{
		Servers: servers, Replicas: replicas, Disks: disks, Health: health, Placer: placer, Replicator: replicator,
		Recovery: recovery, Maintenance: maintenance, Registry: registry, Drains: drains, Census: census,
		Leases: &Leases{
			term: t, servers: servers, orders: orders, replicas: replicas, disks: disks, replicator: replicator,
			recovery: recovery, clones: clones, versions: versions, coding: coding, converter: converter,
			streams: streams, audits: audits, renumberer: newRenumberer(origins, reservations),
		},
		Decommission: &Decommission{
			term: t, servers: servers, replicas: replicas, disks: disks, recovery: recovery, drains: drains,
		},
		Salvage: &Salvage{
			term: t, servers: servers, orders: orders, replicas: replicas, disks: disks, converter: converter, adopter: adopter,
			comparer: audits.comparer,
		},
		Adopter: adopter, Unknown: &Unknown{census: census, Adopter: adopter},
		Topology: topology,
		Limits:   &Limits{term: t, plan: replicas.plan},
		Reserve:  &Reserve{term: t, servers: servers, disks: disks},
		term:     t,
		absent:   rollCall{term: t, servers: servers},

		Capacity: capacity, ClassCensus: replicas.classes, Revocations: revocations,
		reclassifier: reclassifier, Tokens: tokens,
		Coding: coding, Converter: converter, Streams: streams, reservations: reservations, Rollback: t.rollback,
		Verifier: audits.verifier, Audits: audits,
		Logs: &Logs{term: t, servers: servers, orders: orders, replicas: replicas, disks: disks, audits: audits},
	}
}

// successor ends m's term. Of all that m knows, the next Manager starts with the address of this host.
func (m *Manager) successor(leads bool) *Manager {
	t := m.term
	t.ended = true
	return assemble(&term{host: t.host, cfg: t.cfg, log: t.log, begun: t.host.Now(), leads: leads}, m.Servers.own)
}

// Lead ends the term as a standby, and returns the leader's Manager. That is built from the tree and from what the
// chunkservers have reported to m, and starts to recover the leases of sessions that are closed. counted is called
// when all chunks of the tree are loaded, which takes many turns of the loop if there are many.
func (m *Manager) Lead(counted func()) *Manager {
	next := m.successor(true)
	next.Rollback.after = max(m.term.host.Index(), 1) - 1 // the term's first entry is applied
	next.Rollback.recovered, next.Rollback.leaping = m.Rollback.recovered, m.Rollback.recovered
	next.reservations.strays = next.term.stripes().Reserved()
	next.Drains.load()
	next.Replicas.start()
	next.Maintenance.apply()
	next.Limits.apply()
	next.Replicas.load(counted)
	next.Registry.takeOver(m.Servers)
	next.Registry.dropOld()
	next.Revocations.Update()
	next.Recovery.startOrphans()
	return next
}

// StepDown ends the term as the leader, and returns the Manager of a standby. The host closes all connections. Requests
// that they have delivered before were meant for a leader, and are refused as those of unregistered connections.
func (m *Manager) StepDown() *Manager {
	return m.successor(false)
}

// Tick does what depends on time alone. The leader calls it ten times a second.
func (m *Manager) Tick() {
	if m.Rollback.Tick(); m.Rollback.Behind() {
		m.Census.Recount()
		return
	}
	m.Tokens.tick()
	m.Topology.tick()
	m.absent.tick()
	m.Capacity.tick()
	m.Freeing.tick(m.term.host.Now())
	m.ClassCensus.tick(m.Census)
	m.Health.update()
	m.Reserve.tick(m.repairNeed)
	m.Replicator.checkSharing()
	m.Replicator.dispatch(stepsPerTick)
	m.Replicator.trimmer.tick()
	m.reservations.tick()
	m.Streams.tick()
	m.Converter.tick()
	m.Adopter.tick()
	m.Recovery.Retry()
	m.Maintenance.expire()
	m.Disks.tick()
	m.Registry.absences.tick()
	m.Audits.tick()
	m.Audits.comparer.tick()
	m.Logs.tick()
	m.Verifier.tick()
	m.Drains.tick()
	m.Health.probe()
	m.Replicator.preemptWriters()
}

// Applied follows the effects of an entry that the leader has applied.
func (m *Manager) Applied(e *state.Effects) {
	m.ClassCensus.applied(e)
	m.Freeing.applied(e)
	for _, f := range e.Freed {
		m.Replicas.plan.Freed(f.ID, math.MaxUint32) // copies that are being raised are above f.Version
		m.Recovery.freed(f.ID)
		m.Tokens.endLease(f.ID, false)
		m.Streams.drop(f.ID)
		m.Converter.freed(f.ID)
	}
	for _, id := range e.Unused {
		if !m.Rollback.kept(id) { // else it may be a clone that a file has written
			m.Replicas.plan.Freed(id, math.MaxUint32)
		}
	}
	m.reclassifier.applied(e)
	m.Replicator.trimmer.applied(e)
	m.Registry.dropOld()
}
