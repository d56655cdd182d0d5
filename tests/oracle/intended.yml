# What hive does differently from the predecessor on purpose. The oracle test fails on any other
# difference, and on an entry that matches nothing. Places are SITE/STAGE/KIND/HOST/VARIABLE, where
# KIND is one of
#   listed     what `hive inventory` prints
#   groups     the same of groups (HOST is the group, VARIABLE is hosts or children)
#   values     evaluated, in the scope of the host
#   deployed   evaluated, as deploying sees a service
#   persisted  device ids and ports afterwards (HOST is the map, VARIABLE the key)
#   failed     what refused to be read
# An entry with `gap: true` is not meant: it is to be closed, and then removed here.
# docs/guide/start/differences.md is made from this: UPDATE_DIFFERENCES=1 cargo test -p hive-tests --test oracle

- title: "`hive_swarm_master` is per stage"
  where: ["*/*/listed/*/hive_swarm_master", "*/*/values/*/hive_swarm_master"]
  reason: >
    hive-builder uses the last stage in the file for all hosts. hive uses the first node of the
    host's own stage.

- title: "Services, images, volumes and networks use the selected stage"
  where: ["*/*/listed/*/hive_provider", "*/*/values/*/hive_provider", "*/*/deployed/*/hive_provider"]
  reason: >
    hive-builder takes their variables from the alphabetically last stage they belong to.

- title: "`group_vars` of other stages do not affect a service"
  where:
    - "layers/*/listed/*/merged"
    - "layers/*/values/*/merged"
    - "layers/*/listed/*/who_private"
    - "layers/*/values/*/who_private"
    - "layers/*/listed/*/who_staging"
    - "layers/*/values/*/who_staging"
    - "layers/*/listed/*/who_production"
    - "layers/*/values/*/who_production"
    - "layers/*/listed/volume_alphanfs/who"
    - "layers/*/values/volume_alphanfs/who"
  reason: >
    This applies to variables of any name.

- title: "Group variables override derived defaults"
  where:
    - "layers/*/listed/*/hive_safe_sshd_port"
    - "layers/*/values/*/hive_safe_sshd_port"
    - "layers/*/listed/*/hive_safe_email"
    - "layers/*/values/*/hive_safe_email"
  reason: >
    In hive-builder only `host_vars` can override them.

- title: "Assigned ports are stored per protocol"
  where: ["*/*/persisted/published_port_map/*"]
  reason: >
    hive-builder's keys let TCP and UDP, or two services, share a number. hive reads those keys and
    writes `SERVICE:PORT/PROTOCOL`.

- title: "`do`, `break` and `continue` work in templates"
  where: ["mistakes/private/values/do-append/*", "mistakes/private/values/loop-break/*", "mistakes/private/values/loop-continue/*"]
  reason: >
    hive-builder rejects them.

- title: "Inventory templates run no programs"
  where: ["pantry/*/values/*/piped", "pantry/*/values/*/line_list"]
  ours: "<error>"
  reason: >
    The lookups `pipe` and `lines` would run a command on every read of a variable.

- title: "Inventory templates have no Ansible facts"
  where: ["family/*/values/*/facts", "family/*/values/*/version"]
  reason: >
    Using a fact or Ansible's version is an error.

- title: "Published ports are those of the stage"
  where:
    - "*/*/listed/*/hive_published_ports_tcp"
    - "*/*/listed/*/hive_published_ports_udp"
    - "*/*/values/*/hive_published_ports_tcp"
    - "*/*/values/*/hive_published_ports_udp"
  reason: >
    hive-builder includes other stages' ports and fails on a site without services. `hive inventory`
    shows the ports rather than a template.

- title: "Derived variables use different templates"
  where:
    - "*/*/listed/*/hive_registry"
    - "*/*/listed/*/hive_registry_fqdn"
    - "*/*/listed/*/hive_safe_admin"
    - "*/*/listed/*/hive_safe_private_key_path"
    - "*/*/listed/*/hive_safe_public_key_path"
  theirs: "{{"
  ours: "{{"
  reason: >
    `hive inventory` shows different template text with the same values.

- title: "The inventory sets no Python interpreter for Ansible"
  where:
    - "*/*/listed/*/ansible_python_interpreter"
    - "*/*/values/*/ansible_python_interpreter"
    - "*/*/listed/*/hive_safe_need_libselinux"
    - "*/*/values/*/hive_safe_need_libselinux"
    - "*/*/listed/*/hive_safe_python_*"
    - "*/*/values/*/hive_safe_python_*"
  reason: >
    Only addon roles run on hosts, and Ansible finds the interpreter there.

- title: "Service templates are always evaluated"
  where: ["*/*/deployed/*/hive_image", "*/*/deployed/*/hive_environment", "lazy/*/deployed/front/hive_hosts"]
  theirs: "{{"
  reason: >
    hive-builder deploys the literal text of a template that needs `hostvars` or the repository's
    address.

- title: "Services see their stage's derived variables"
  where: ["*/*/values/*/hive_image"]
  theirs: "<error>"
  reason: >
    `hive_registry`, for example, has a value in a service definition.

- title: "Some Jinja features are missing"
  where: ["grammar/*/values/*/beyond_128_bits", "grammar/*/values/*/with_joiner", "grammar/*/values/*/with_cycler"]
  ours: "<error>"
  reason: >
    Integers have 128 bits, and `hive inventory` rounds those beyond 64. Use `join`, `loop.first` or
    `loop.cycle` instead of `joiner` and `cycler`.

- title: "`ip_address_list` must match `number_of_hosts`"
  where: ["surplus/private/failed/-/-"]
  reason: >
    hive-builder silently uses the length of the list.

- title: "Unknown keys are errors"
  where: ["stranger/private/failed/-/-"]
  reason: >
    hive-builder ignores them in stages and subnets, which hides typos.

- title: "`1:30` is a string"
  where: ["papers/*/listed/*/sexagesimal", "papers/*/values/*/sexagesimal"]
  reason: >
    hive-builder reads it as a base-60 number, so an unquoted port `22:22` becomes 1342.

- title: "`!unsafe` strings are printed as strings"
  where: ["*/*/listed/*/unsafe", "lazy/*/listed/raw/hive_environment"]
  theirs: "__ansible_unsafe"
  reason: >
    hive-builder prints a mapping with the key `__ansible_unsafe`.

- title: "With `not_support_az`, hosts have no zone"
  where: ["lagoon/*/listed/*/hive_available_zone", "lagoon/staging/values/*/hive_available_zone"]
  reason: >
    hive-builder computes one but does not use it.

- title: "Set filters keep the order of the first list"
  unordered: true
  where:
    - "kitchen/*/values/*/f_union"
    - "kitchen/*/values/*/f_intersect"
    - "kitchen/*/values/*/f_difference"
    - "kitchen/*/values/*/f_symmetric"
    - "family/*/values/*/stage_services"
    - "family/*/values/*/stage_servers"
    - "family/*/values/*/not_first"
    - "family/*/values/*/addresses"
    - "family/*/values/*/hosts_file"
  reason: >
    In hive-builder the order of `union`, `intersect`, `difference` and `symmetric_difference`
    varies between runs.

- title: "Plain Ansible inventories are ignored with a warning"
  where: ["neighbours/*/listed/*/*", "neighbours/*/values/*/*", "neighbours/*/groups/*/*"]
  reason: >
    Hosts must come from a stage, which gives them their identity, swarm role and volumes.

- title: "`first_hive` is per stage"
  where: ["names/*/groups/first_hive/hosts"]
  reason: >
    hive-builder applies the selected stage's value to all stages.
