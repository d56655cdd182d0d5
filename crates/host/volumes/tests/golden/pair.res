# Written by hived from the swarm's record of this volume; it writes it anew when it is changed.
resource "db" {
	options {
		on-no-data-accessible suspend-io;
	}
	disk {
		fencing resource-and-stonith;
		on-io-error call-local-io-error;
		al-extents 6433;
		disk-flushes yes;
		md-flushes yes;
		c-plan-ahead 1;
		c-max-rate 1024000;
		c-delay-target 1;
		c-fill-target 1M;
		rs-discard-granularity 131072;
	}
	net {
		protocol C;
		max-buffers 16000;
		max-epoch-size 16000;
		sndbuf-size 1048576;
		timeout 40;
		ping-int 3;
		ping-timeout 20;
		socket-check-timeout 5;
		connect-int 3;
		cram-hmac-alg sha256;
		verify-alg crc32c;
		shared-secret "0123456789abcdef0123456789abcdef";
	}
	handlers {
		fence-peer "/usr/bin/hived fence-peer";
		before-resync-target "/usr/bin/hived volumes before-resync drbdvg db 2";
		local-io-error "/usr/bin/hived volumes disk-failed db 0000000000000002 2";
	}
	on "p-hive0" {
		address ipv4 192.168.0.4:7002;
		volume 0 {
			device minor 2;
			disk /dev/drbdvg/db;
			meta-disk internal;
		}
	}
	on "p-hive1" {
		address ipv4 192.168.0.5:7002;
		volume 0 {
			device minor 2;
			disk /dev/drbdvg/db;
			meta-disk internal;
		}
	}
}
