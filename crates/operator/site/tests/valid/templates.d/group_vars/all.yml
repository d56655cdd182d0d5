not_read: 1
