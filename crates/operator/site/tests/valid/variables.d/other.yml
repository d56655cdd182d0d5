all: {hosts: [a]}
