include: ["oci://example.com/app"]
