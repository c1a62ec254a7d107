- name: Install Debian's packages, and start none
  ansible.builtin.apt:
    name: [python3-venv, haproxy, logrotate, openssl]
    update_cache: true
    install_recommends: false
    policy_rc_d: 101

# It is installed after its configuration, or a reboot would start it with guest:guest.
- name: Download RabbitMQ
  ansible.builtin.command: >-
    apt-get install --yes --download-only --no-install-recommends {{ ('rabbitmq-server=' ~ hubex_rabbitmq) | quote }}
  when: not found.has_version

- name: Make the group that reads the router's key
  ansible.builtin.group: {name: hubex-router, system: true}

- name: Make the accounts
  ansible.builtin.user:
    name: "{{ item.name }}"
    home: "{{ item.home | default('/nonexistent') }}"
    group: "{{ item.group | default(omit) }}"
    system: true
    create_home: false
    shell: /usr/sbin/nologin
  loop:
    - {name: hubex}
    - {name: hubex-admin, group: hubex}
    - {name: rabbitmq, home: /var/lib/rabbitmq}

- name: Read the wheel's checksum
  ansible.builtin.stat: {path: "{{ hubex_wheel }}", follow: true, checksum_algorithm: sha256}
  delegate_to: localhost
  become: false
  run_once: true
  register: wheel

# Each has an environment of its own, so no file changes under a process that runs.
- name: Name the release
  ansible.builtin.set_fact:
    release: /opt/hubex-releases/{{ (hubex_wheel | basename).split('-')[1] }}-{{ digest[:8] }}
  vars:
    digest: "{{ (wheel.stat.checksum ~ locks ~ found.python) | hash('sha256') }}"

- name: Copy the wheel
  ansible.builtin.copy: {src: "{{ hubex_wheel }}", dest: "{{ release }}/", mode: "0644", directory_mode: "0755"}

- name: Install the release beside the one in use
  ansible.builtin.shell:
    cmd: |
      set -e
      umask 022
      cat >requirements.lock
      rm -rf bin lib
      python3 -P -m venv .
      bin/pip install --quiet --no-deps --only-binary :all: --require-hashes -r requirements.lock
      bin/pip install --quiet --no-deps hubex-*.whl
      bin/pip check
      sync -f . && touch complete
    stdin: "{{ locks }}"
    chdir: "{{ release }}"
    creates: "{{ release }}/complete"
