# A site. Copy this file to a folder of your own, outside the checkout. hubex/defaults/main.yml has more settings.
hubex:
  hosts:
    # A name is also that of the broker's node, and never changes. The addresses are those between the machines.
    mq1: {hubex_address: 10.0.0.11}
    mq2: {hubex_address: 10.0.0.12}
    mq3: {hubex_address: 10.0.0.13}
  vars:
    # What clients connect to. The broker's certificate names it.
    hubex_name: mq.example.org
    hubex_wheel: "{{ inventory_dir }}/hubex-6.0.0-py3-none-any.whl"
    # `pilot` for a private authority, or the folder with the files of your PKI: "{{ inventory_dir }}/certificates".
    hubex_certificates: pilot

    # Without one of these, nobody is paged (docs/how-to/set-up-monitoring.md).
    hubex_pager_url: ""
    hubex_mail_address: ""
    # Without these, no backup is made (docs/how-to/back-up.md). Keep the password outside the hub's machines too.
    hubex_backup_repository: ""
    hubex_backup_password: '' # between these quotes
