package packaging

import (
	"os"
	"testing"

	"github.com/varvefs/varve/test/rig/process"
)

// TestMfsPackage installs a package with the relations and the script of varve-mfs over one laid out like Debian 12's
// moosefs-client, in a root where /sbin is a link, and then upgrades varve alone.
func TestMfsPackage(t *testing.T) {
	process.Need(t, "dpkg")
	if os.Getuid() != 0 {
		t.Skip("dpkg needs root")
	}
	shell(t, t.TempDir(), `
deb() { # NAME VERSION [FIELD...]
  mkdir -p $1/DEBIAN
  printf '%s\n' "Package: $1" "Version: $2" 'Architecture: all' 'Maintainer: x' 'Description: x' "${@:3}" > $1/DEBIAN/control
  dpkg-deb -Znone -b $1 $1.deb
  dpkg --root="$PWD/root" --log=/dev/null --force-script-chrootless -i $1.deb
}
umask 022; PATH=$PATH:/usr/sbin:/sbin
mkdir -p root/{usr/sbin,var/lib/dpkg} moosefs-client/sbin varve/usr/bin varve-mfs/{DEBIAN,usr/sbin}
ln -s usr/sbin root/sbin; touch root/var/lib/dpkg/status varve/usr/bin/varve
ln -s /usr/bin/mfsmount moosefs-client/sbin/mount.moosefs; ln -s ../bin/varve varve-mfs/usr/sbin/mount.moosefs
yaml=$PACKAGING/varve-mfs.yaml
cp "$PACKAGING/../$(sed -n 's/ *postinstall: //p' "$yaml")" varve-mfs/DEBIAN/postinst
depends=$(sed -n 's/ *depends: \["\(varve (.*)\)"\]/\1/p' "$yaml")
deb moosefs-client 3; deb varve 1
deb varve-mfs 1 "Depends: ${depends/'${VERSION}'/1}" {Provides,Conflicts,Replaces}': moosefs-client'
[ root/usr/sbin/mount.moosefs -ef root/usr/bin/varve ]
deb varve 2
apt-get -o Dir="$PWD/root" -o Dir::State::status="$PWD/root/var/lib/dpkg/status" -o Debug::NoLocking=1 -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= check`)
}

// TestNeedrestart reads the configuration as needrestart does.
func TestNeedrestart(t *testing.T) {
	process.Need(t, "perl")
	got := shell(t, t.TempDir(), `perl -e 'our %nrconf = (blacklist => [qr(^/usr/bin/sudo$)]); do shift or die $@;
for my $exe (@ARGV) { print "$exe " if grep { $exe =~ $_ } @{$nrconf{blacklist}} }' \
"$PACKAGING/needrestart.conf" /usr/bin/{sudo,varve,varve.dpkg-new,varve2}`)
	if want := "/usr/bin/sudo /usr/bin/varve /usr/bin/varve.dpkg-new "; got != want {
		t.Errorf("it leaves alone %q, want %q", got, want)
	}
}
