- name: Install Debian's packages, and start none
  ansible.builtin.apt:
    name: "{{ ['haproxy', 'logrotate', 'openssl', 'ca-certificates'] + (['restic'] if has_backup else []) }}"
    update_cache: true
    install_recommends: false
    policy_rc_d: 101

# Debian's own RabbitMQ is too old. The makers' packages run on Debian's Erlang.
- when: hubex_rabbitmq_source != ''
  block:
    - name: Fetch the signing key of RabbitMQ's package source
      ansible.builtin.get_url:
        url: "{{ hubex_rabbitmq_key_url }}"
        dest: /etc/apt/keyrings/hubex-rabbitmq.asc
        mode: "0644"
        force: true
      # A hub that has its RabbitMQ can be repaired while the key server is away.
      when: not found.has_version

    - name: Name RabbitMQ's package source
      ansible.builtin.copy:
        content: |
          {{ heading }}
          Types: deb
          URIs: {{ hubex_rabbitmq_source }}
          Suites: {{ found.release }}
          Components: main
          Architectures: amd64
          Signed-By: /etc/apt/keyrings/hubex-rabbitmq.asc
        dest: /etc/apt/sources.list.d/hubex-rabbitmq.sources
        mode: "0644"
      when: not found.has_version

# RabbitMQ cannot go back, and nodes of different series may refuse each other.
- name: Let apt install no other series of RabbitMQ
  ansible.builtin.copy:
    content: |
      {{ heading }}
      Package: rabbitmq-server
      Pin: version {{ hubex_rabbitmq }}
      Pin-Priority: 990

      Package: rabbitmq-server
      Pin: version *
      Pin-Priority: -1
    dest: /etc/apt/preferences.d/hubex-rabbitmq
    mode: "0644"

- name: Read RabbitMQ's package source
  ansible.builtin.command: apt-get update --error-on=any
  when: not found.has_version

- name: Ask for the version of Erlang
  ansible.builtin.script: erlang-is-mended.sh
  register: erlang
  changed_when: false
  failed_when: false

- name: Require an Erlang with its security updates
  ansible.builtin.assert:
    that: erlang.rc == 0
    fail_msg: >-
      Erlang {{ erlang.stdout | trim }} lets an impostor pass for a partner hub. Install Debian's security updates, one machine
      after the other (docs/how-to/upgrade.md#security-updates).
    quiet: true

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

- name: Make the site's folder
  ansible.builtin.file: {path: /etc/hubex, state: directory, owner: hubex-admin, group: hubex, mode: "0750"}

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
      {{ hubex_python | quote }} -P -m venv .
      bin/pip install --quiet --no-deps --only-binary :all: --require-hashes -r requirements.lock
      bin/pip install --quiet --no-deps hubex-*.whl
      bin/pip check
      sync -f . && touch complete
    stdin: "{{ locks }}"
    chdir: "{{ release }}"
    creates: "{{ release }}/complete"
