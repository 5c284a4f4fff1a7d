package systemd

import "testing"

// TestFeedAndExpiry: the units of the package remove an old file, and record that, also after a reboot.
func TestFeedAndExpiry(t *testing.T) {
	server, _ := serverAndClient(t)
	server.Run(`printf '[changes]\nof = "/scratch"\nto = "/audit"\n' >> /etc/varve/varve.toml
echo '/mnt/all/scratch --mtime +30' > /etc/varve/expire.conf; mkdir /mnt/all/scratch
systemctl enable --now varve-changes varve-expire.timer
timeout 60 sh -c 'until varve changes /mnt/all/audit --latest; do sleep .2; done'`)
	expire := func(name string) {
		server.Run(`timeout 60 sh -c 'until [ -e /mnt/all/ready ]; do sleep .2; done'; cd /mnt/all/scratch
touch new; touch -d '-40 days' ` + name + `; systemctl start varve-expire.service; [ "$(ls)" = new ]
timeout 60 sh -c 'until varve changes /mnt/all/audit | grep "remove.*/scratch/` + name + `"; do sleep .2; done'
varve changes /mnt/all/audit; systemctl is-active varve-expire.timer`)
	}
	expire("first")
	server.Reboot()
	expire("second")
}
