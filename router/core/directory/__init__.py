"""The directory's data model: clients, vhosts, routes, sharing policy and versions. No I/O.

The package `router.directory` reads, checks and writes these values.

- `clients` defines a client, its queue names, and the validation of a list of clients.
- `vhosts` defines vhosts, perimeters and links to partner hubs.
- `routes` finds the vhost and the client through which each party receives.
- `sharing` is the policy on who may send what to whom.
- `version` is one version of the whole directory, and its changes from the previous version.
- `vhost_view` is the directory as one vhost sees it, which routing uses.
- `links` names the shovels of each link, and `listing` defines the public list of recipients.
"""
