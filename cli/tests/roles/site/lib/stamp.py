#!/usr/bin/python
import socket

from ansible.module_utils.basic import AnsibleModule

module = AnsibleModule({"text": {"required": True}})
with open("/srv/stamp", "w") as stamp:
    stamp.write(socket.gethostname() + " " + module.params["text"] + "\n")
module.exit_json(changed=True)
