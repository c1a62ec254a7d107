- when: has_paging
  block:
    - name: Install Prometheus and Alertmanager, and start neither
      ansible.builtin.apt:
        name: [prometheus, promtool, prometheus-alertmanager, nftables]
        install_recommends: false
        policy_rc_d: 101

    - name: Copy the rules
      ansible.builtin.copy:
        src: "{{ shipped }}/prometheus/{{ item }}"
        dest: /etc/prometheus/hubex/
        mode: "0644"
        directory_mode: "0755"
      loop: [recording.yml, alerts]

    - name: Remove the rules that are gone
      ansible.builtin.command: >-
        find /etc/prometheus/hubex/alerts -type f
        {% for each in (shipped_pattern ~ '/prometheus/alerts/*') | fileglob %} ! -name {{ each | basename | quote }} {% endfor %}
        -print -delete
      register: removed
      changed_when: removed.stdout != ''

    - name: Copy the runbooks
      ansible.builtin.copy: {src: "{{ shipped }}/../docs/alerts.md", dest: /usr/local/share/hubex/, mode: "0644"}

    - name: Write the configuration of Prometheus
      ansible.builtin.copy:
        content: |
          {{ heading }}
          {{ shipped_prometheus | prometheus_config(addresses, hubex_runbooks_url) | to_nice_yaml }}
        dest: /etc/prometheus/prometheus.yml
        mode: "0644"

    # A pager's address usually holds its key.
    - name: Write the configuration of Alertmanager
      ansible.builtin.copy:
        content: |
          {{ heading }}
          {{ alertmanager | to_nice_yaml }}
        dest: /etc/prometheus/alertmanager.yml
        group: prometheus
        mode: "0640"
        validate: amtool check-config %s
      diff: false

    - name: Write their options
      ansible.builtin.template: {src: "{{ item }}.j2", dest: "/etc/default/{{ item }}", mode: "0644"}
      loop: [prometheus, prometheus-alertmanager]

    - name: Let only the hub's machines reach Alertmanager
      ansible.builtin.template: {src: alertmanager.nft.j2, dest: "{{ packet_filter }}", mode: "0644"}

    - name: Make the folders for the units' additions
      ansible.builtin.file: {path: "/etc/systemd/system/{{ item }}.service.d", state: directory, mode: "0755"}
      loop: "{{ filter_steps | list }}"

    # Debian's firewall empties all tables when it starts, reloads or stops.
    - name: Load that filter before Alertmanager starts, and after each step of the firewall
      ansible.builtin.copy:
        content: |
          {{ heading }}
          [Service]
          {% for step in item.value %}
          {{ step }}/usr/sbin/nft --file {{ packet_filter }}
          {% endfor %}
        dest: /etc/systemd/system/{{ item.key }}.service.d/hubex.conf
        mode: "0644"
      loop: "{{ filter_steps | dict2items }}"

    - name: Let systemd read that
      ansible.builtin.systemd_service: {daemon_reload: true}

    - ansible.builtin.include_tasks: service.yml
      vars:
        unit: prometheus-alertmanager
        reads: ["{{ packet_filter }}", /etc/prometheus/alertmanager.yml, /etc/default/prometheus-alertmanager]

    - ansible.builtin.include_tasks: service.yml
      vars:
        unit: prometheus
        reads: [/etc/prometheus/prometheus.yml, /etc/prometheus/hubex, /etc/default/prometheus]

    - name: Ask whether a test page has passed with these receivers
      ansible.builtin.command: test {{ test_page_stamp }} -nt /etc/prometheus/alertmanager.yml
      register: tested
      changed_when: false
      failed_when: false

    - when: ansible_play_hosts_all | map('extract', hostvars, ['tested', 'rc']) is all
      block:
        - name: Send a test page, and wait until it is taken
          ansible.builtin.script:
            cmd: >-
              send_test_page.py {{ ((['pager'] if hubex_pager_url else []) + (['hub'] if hubex_mail_address else [])) | join(',') }}
              {% for name in ansible_play_hosts_all %} http://{{ name }}:9093 {% endfor %}
            executable: python3
          run_once: true
          register: paged
          retries: 1

        - name: Note that it has passed
          ansible.builtin.file: {path: "{{ test_page_stamp }}", state: touch, mode: "0644"}

- name: Stop the monitoring of an earlier run, if it is no longer wanted
  ansible.builtin.shell: |
    grep -qsF '{{ heading }}' /etc/default/prometheus && systemctl is-enabled --quiet prometheus || exit 0
    systemctl disable --now prometheus prometheus-alertmanager && echo stopped
  register: stopped
  changed_when: stopped.stdout != ''
  when: not has_paging

- when: hubex_prometheus_folder != ''
  delegate_to: localhost
  become: false
  run_once: true
  block:
    - name: Write the rules and routes for the site's own monitoring
      ansible.builtin.copy: {src: "{{ shipped }}/{{ item }}", dest: "{{ hubex_prometheus_folder }}/", mode: "0644"}
      loop: [prometheus/recording.yml, prometheus/alerts, alertmanager/alertmanager.yml]

    - name: Write the targets for the site's own Prometheus
      ansible.builtin.copy:
        content: |
          {{ heading }}
          {{ {'scrape_configs': shipped_prometheus | hub_jobs(addresses)} | to_nice_yaml }}
        dest: "{{ hubex_prometheus_folder }}/scrape.yml"
        mode: "0644"

- name: Say what protects this hub, and what does not
  ansible.builtin.set_stats:
    data:
      last_lines: "{{ lookup('template', 'last-lines.j2').splitlines() }}"
  run_once: true
