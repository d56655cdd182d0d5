# Written by hived from the swarm's record of this volume; it writes it anew when it is changed.
resource "web" {
	options {
		quorum majority;
		on-no-quorum io-error;
		on-no-data-accessible io-error;
		auto-promote yes;
	}
	disk {
		on-io-error detach;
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
	on "p-hive0" {
		node-id 0;
		address ipv4 192.168.0.4:7001;
		volume 0 {
			device minor 1;
			disk /dev/drbdvg/web;
			meta-disk internal;
		}
	}
	on "p-hive1" {
		node-id 1;
		address ipv4 192.168.0.5:7001;
		volume 0 {
			device minor 1;
			disk /dev/drbdvg/web;
			meta-disk internal;
		}
	}
	on "p-hive2" {
		node-id 2;
		address ipv6 [fd00::6]:7001;
		volume 0 {
			device minor 1;
			disk none;
		}
	}
	connection-mesh {
		hosts "p-hive0" "p-hive1" "p-hive2";
	}
}
