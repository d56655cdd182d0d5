include: [26-include-cycle.yml]
