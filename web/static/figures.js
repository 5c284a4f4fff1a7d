// What views work out from the status in the same way.

const disksOf = new WeakMap(); // by status: there can be many thousands

// disks lists all disks, each with its chunkserver as "of".
export function disks(s) {
  if (!disksOf.has(s)) disksOf.set(s, s.servers.flatMap((of) => (of.disks ?? []).map((d) => ({ ...d, of }))));
  return disksOf.get(s);
}

export const share = (of, all) => all > 0 ? of / all : undefined;

// mean is how many seconds one operation took; undefined: there was none. kinds: read, write, sync.
export function mean(work, ...kinds) {
  let seconds = 0, n = 0;
  for (const k of kinds) {
    seconds += work?.[k + "_seconds"] ?? 0;
    n += work?.[k + "s"] ?? 0;
  }
  return n ? seconds / n : undefined;
}

export const longest = (work) => work && Math.max(work.read_longest_seconds, work.write_longest_seconds, work.sync_longest_seconds);

// perSecond is a rate over the time that a DiskWork sums up.
export const perSecond = (work, ...keys) => work?.seconds > 0 ? keys.reduce((n, k) => n + work[k], 0) / work.seconds : undefined;

export const drainState = (word) => word === "removable" ? "can be removed" : word;

// standing is the state of a chunkserver. In maintenance it may be away, and when it has been drained.
export function standing(s) {
  if (s.drain && (s.state === "up" || s.drain === "removed")) return drainState(s.drain);
  return !s.maintenance ? s.state : s.state === "up" ? "maintenance" : "away for maintenance";
}

// hostName is what people call the host of a chunkserver.
export const hostName = (s) => s.name || s.host || "";

// domains sums up chunkservers by their value of a key, such as "rack".
export function domains(servers, key) {
  return [...Map.groupBy(servers, (s) => s[key] ?? "")].map(([value, list]) => {
    const up = list.filter((s) => s.state === "up"), sum = (of) => up.reduce((n, s) => n + s[of], 0);
    return {
      value, servers: list, up: up.length, hosts: new Set(list.map((s) => s.host)).size,
      total_bytes: sum("total_bytes"), used_bytes: sum("used_bytes"), free_bytes: sum("free_bytes"), chunks: sum("chunks"),
    };
  });
}

// A disk is away with its chunkserver.
export function diskState(d) {
  if (d.of.state === "down") return standing(d.of);
  return d.drain && (["ok", "full"].includes(d.state) || d.drain === "removed") ? drainState(d.drain) : d.state;
}

// most sorts a list by a figure, the highest first.
export const most = (list, by) => list.map((x) => [by(x) ?? -1, x]).sort(([a], [b]) => b - a).map(([, x]) => x);

export const moved = (x) => (x.read_bytes_rate ?? 0) + (x.write_bytes_rate ?? 0);

export const mountName = (m) => `${m.host}:${m.mount}`;

// mountNames gives the name of each mount by its session.
export const mountNames = (s) => new Map((s?.mounts ?? []).map((m) => [m.session, mountName(m)]));

// ofQuota says for whom a quota is.
export const ofQuota = (q) => q.of === "dir" ? q.path || "/" : `${q.of} ${q.name || q.id}`;

// limits lists what a quota limits, each with its share of use: of the hard limit, or of the soft one if there is no other.
export function limits(q) {
  return ["inodes", "length", "size", "realsize"].filter((of) => (q.soft?.[of] ?? q.hard?.[of]) !== undefined).map((of) => {
    const used = q.used?.[of] ?? 0, soft = q.soft?.[of], hard = q.hard?.[of], limit = hard ?? soft;
    return { quota: q, of, used, soft, hard, share: limit > 0 ? used / limit : 1, since: q.passed?.[of], full: hard !== undefined && used >= hard };
  });
}
