- name: Find the templates from which cloud-init may write /etc/hosts anew at each boot
  ansible.builtin.shell: ls /etc/cloud/templates/hosts.*.tmpl 2>/dev/null || true
  register: host_templates
  changed_when: false

# So the hub needs no name server, and each machine uses its own balancer, under the name that the certificate has.
- name: Name the machines and the balancer
  ansible.builtin.blockinfile:
    path: "{{ item }}"
    marker: "# {mark} hubex"
    # The first line that names a machine wins. A template's first line says how to read it, and must stay first.
    insertbefore: "{{ 'BOF' if item == '/etc/hosts' else omit }}"
    insertafter: "{{ omit if item == '/etc/hosts' else '^## *template:' }}"
    block: |
      {% for name in machines %}
      {{ hostvars[name].hubex_address }} {{ name }}
      {% endfor %}
      127.0.0.2 {{ hubex_name }}
  loop: "{{ ['/etc/hosts'] + host_templates.stdout_lines }}"

- name: Make the folders
  ansible.builtin.file: {path: "{{ item[0] }}", state: directory, owner: "{{ item[1] }}", group: "{{ item[2] }}", mode: "0750"}
  loop:
    - [/etc/hubex/tls, hubex-admin, hubex]
    - [/etc/rabbitmq/conf.d, root, rabbitmq]
    - [/etc/rabbitmq/tls/sources, root, rabbitmq]
    - [/etc/rabbitmq/tls/crl, rabbitmq, rabbitmq]
    - [/var/lib/rabbitmq, rabbitmq, rabbitmq]

# One question for all: Ansible would ask two for each file, and take three times as long.
- name: List the files that are there
  ansible.builtin.shell: |
    for file in {{ (secret_files | map('last') + shipped_files | from_yaml | list + site_files) | join(' ') }}; do
        [ ! -e $file ] || echo $file $(sha256sum <$file | cut -d' ' -f1) $(stat -c '%U %G 0%a' $file)
    done
  register: present
  changed_when: false
  no_log: true

- name: Give each secret to its reader
  ansible.builtin.copy:
    content: "{{ secrets[item[0]] }}"
    dest: "{{ item[2] }}"
    owner: "{{ readers[item[1]].owner }}"
    group: "{{ readers[item[1]].group }}"
    mode: "{{ readers[item[1]].mode }}"
  loop: "{{ secret_files }}"
  when: ([item[2], secrets[item[0]] | hash('sha256')] + readers[item[1]].values() | list) | join(' ') not in present.stdout
  diff: false
  no_log: true

# Only the authority has learned what all nodes know (secrets.yml). Without it, a node keeps the lists that it has.
- name: Copy the pilot's revocation lists
  ansible.builtin.copy:
    content: "{{ secrets[item] }}"
    dest: /etc/rabbitmq/tls/crl/{{ item }}
    mode: "0644"
    force: "{{ has_authority }}"
  loop: "{{ secrets | select('search', '[.]r[0-9]+$') }}"

- name: Name the machine that keeps the pilot's authority
  ansible.builtin.copy:
    content: "{{ keeper }}\n"
    dest: /etc/hubex/tls/authority-machine
    owner: hubex-admin
    group: hubex
    mode: "0640"
  when: has_authority

- name: Name no such machine, if the certificates come from the site's PKI
  ansible.builtin.file: {path: /etc/hubex/tls/authority-machine, state: absent}
  when: not is_pilot

- name: Copy the sources of the site's revocation lists
  ansible.builtin.copy: {src: "{{ item }}", dest: /etc/rabbitmq/tls/sources/, mode: "0644"}
  loop: "{{ [] if is_pilot else sources }}"
  diff: false

- name: Copy the shipped files
  ansible.builtin.copy: {src: "{{ item.value }}", dest: "{{ item.key | dirname }}/", mode: "0644", directory_mode: "0755"}
  loop: "{{ shipped_files | from_yaml | dict2items }}"
  loop_control: {label: "{{ item.key }}"}
  when: item.key ~ ' ' ~ lookup('file', item.value, rstrip=false) | hash('sha256') not in present.stdout

- name: Rotate the log
  ansible.builtin.copy: {src: hubex.logrotate, dest: /etc/logrotate.d/hubex, mode: "0644"}

# What `hubex pki fetch` has written on a pilot is a link's partner's, and stays.
- name: Remove the modules, sources and lists that are gone
  ansible.builtin.command:
    cmd: >-
      find /etc/rabbitmq/{{ item[0] }} -type f
      {% for each in item[1] %} ! -name {{ each | basename | regex_replace(special, escaped) | quote }} {% endfor %}
      {% if item[0] == 'tls/crl' %} ! -name 'source-*' ! -name fetch-failed ! -name 'partners*' ! -exec grep -q '^Source: ' {} ';' {% endif %}
      -print -delete
    expand_argument_vars: false
  # find takes a name such as `igc[1].cer` for a pattern.
  vars: {special: '([*?[\\])', escaped: '\\\1'}
  loop:
    - [hubex, "{{ (shipped_pattern ~ '/rabbitmq/hubex/*') | fileglob }}"]
    - "{{ ['tls/crl', secrets | list] if is_pilot else ['tls/sources', sources] }}"
  loop_control: {label: "{{ item[0] }}"}
  register: removed
  changed_when: removed.stdout != ''
  when: item[0] != 'tls/crl' or has_authority

- name: Write the site's settings of broker, balancer and pages
  ansible.builtin.template: {src: "{{ item | basename }}.j2", dest: "{{ item }}", mode: "0644"}
  loop: "{{ site_files }}"
  when: item ~ ' ' ~ lookup('template', item | basename ~ '.j2') | hash('sha256') not in present.stdout

- name: Copy the site's own files
  ansible.builtin.copy: {src: "{{ item }}", dest: /etc/hubex/, owner: hubex-admin, group: hubex, mode: "0640", directory_mode: "0750"}
  loop: "{{ hubex_files }}"
  diff: false

- name: Write hubex.toml
  ansible.builtin.template: {src: hubex.toml.j2, dest: /etc/hubex/hubex.toml, owner: hubex-admin, group: hubex, mode: "0640"}
  diff: false

- name: Make the audit log's copy
  ansible.builtin.file:
    path: /var/log/hubex-audit.log
    state: touch
    owner: hubex-admin
    group: adm
    mode: "0640"
    access_time: preserve
    modification_time: preserve

- name: Install the command hubex
  ansible.builtin.template: {src: hubex.j2, dest: /usr/bin/hubex, mode: "0755"}

- name: Switch to the release
  ansible.builtin.shell: |
    set -e
    systemctl daemon-reload
    [ "$(readlink /opt/hubex)" != {{ release }} ] || exit 0
    if [ -d /opt/hubex ] && [ ! -L /opt/hubex ]; then
        rm -f /usr/local/bin/hubex
        mv -T /opt/hubex /opt/hubex-releases/by-hand
    fi
    ln -sfnv {{ release }} /opt/hubex
  register: switched
  changed_when: switched.stdout != ''
