# Defaults. Change them in the `vars` of your inventory.

# Keys of hubex.toml (docs/reference/configuration.md), such as {hub: {id: fr.fire.hub}}. With `ihm.url`, the first machine serves
# the pages.
hubex_settings: {}
# Files and folders that these keys name, such as `packs`. They are copied to /etc/hubex, for the services to read.
hubex_files: []
# The directory of a new hub. Later it is never read.
hubex_first_directory: "{{ playbook_dir }}/../kubernetes/example/clients.toml"
# Where routers, watches and nodes show their metrics, in plain HTTP: 0.0.0.0 for a Prometheus on another machine.
hubex_metrics_address: 127.0.0.1
# The version of the package rabbitmq-server. A machine keeps what it has while that fits.
hubex_rabbitmq: 4.3.*
# How long a run waits for UP, for a node to start, and until the others can spare a node.
hubex_patience_seconds: 300
# On the command line: machines to set right although health is not UP, such as `mq2` or `all`.
hubex_repair: ""

ansible_python_interpreter: /usr/bin/python3
# Faster, and needed to act as an account that is not root.
ansible_pipelining: true
# The accounts of the hub have no home.
ansible_remote_tmp: /tmp
