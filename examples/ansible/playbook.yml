# Installs the plain files of cachewright.toml for Debian's own units, and rolls out their later changes.
#
#   export CACHE_PASSWORD=... ADMIN_PASSWORD=...    # each password of the spec
#   cachewright render -o out
#   ansible-playbook -i inventory.ini playbook.yml
#   cachewright drift
#
# `cachewright explain files` has the reasons for these steps.
- name: Prepare the hosts
  hosts: all
  any_errors_fatal: true
  become: true
  gather_facts: false
  vars:
    # Each package has a unit of the same name.
    packages: >-
      {{ (['redis-server'] if 'cache' in group_names or 'sessions' in group_names else [])
       + (['redis-sentinel'] if 'sentinels' in group_names else [])
       + (['memcached'] if 'pages' in group_names else []) }}
  tasks:
    # These fill the placeholders in the files. A value can also come from Ansible Vault.
    - name: Read the passwords
      ansible.builtin.set_fact:
        secrets:
          ADMIN_PASSWORD: "{{ lookup('env', 'ADMIN_PASSWORD') or undef('set ADMIN_PASSWORD') }}"
          APP_PASSWORD: "{{ lookup('env', 'APP_PASSWORD') or undef('set APP_PASSWORD') }}"
          CACHE_PASSWORD: "{{ lookup('env', 'CACHE_PASSWORD') or undef('set CACHE_PASSWORD') }}"
          OBSERVER_PASSWORD: "{{ lookup('env', 'OBSERVER_PASSWORD') or undef('set OBSERVER_PASSWORD') }}"
          REPLICA_PASSWORD: "{{ lookup('env', 'REPLICA_PASSWORD') or undef('set REPLICA_PASSWORD') }}"
          SENTINEL_CLIENT_PASSWORD: "{{ lookup('env', 'SENTINEL_CLIENT_PASSWORD') or undef('set SENTINEL_CLIENT_PASSWORD') }}"
          SENTINEL_PASSWORD: "{{ lookup('env', 'SENTINEL_PASSWORD') or undef('set SENTINEL_PASSWORD') }}"
      no_log: true

    - name: Install the packages
      ansible.builtin.apt:
        name: "{{ packages }}"

    # Servers and sentinels save their roles in their files. This script installs a new file with those roles.
    - name: Install keep-roles.sh
      ansible.builtin.copy:
        src: out/scripts/
        dest: /etc/cachewright-scripts/
        mode: "0755"
        directory_mode: "0755"

    - name: Create a directory for each unit's drop-in
      ansible.builtin.file:
        path: /etc/systemd/system/{{ item }}.service.d
        state: directory
        mode: "0755"
      loop: "{{ packages }}"

    # A server cannot start before its host has the address that it binds. Debian's units then fail five times at once,
    # and systemd gives up.
    - name: Let the units wait for a late address at boot
      ansible.builtin.copy:
        dest: /etc/systemd/system/{{ item }}.service.d/late-address.conf
        content: |
          [Unit]
          Wants=network-online.target
          After=network-online.target

          [Service]
          RestartSec=5
        mode: "0644"
      loop: "{{ packages }}"
      notify: Reload systemd

  handlers:
    - name: Reload systemd
      ansible.builtin.systemd:
        daemon_reload: true

- name: Install Redis, on one host at a time
  hosts: cache:sessions
  become: true
  gather_facts: false
  serial: 1
  vars:
    deployment: "{{ 'sessions' if 'sessions' in group_names else 'cache' }}"
    rendered: out/{{ deployment }}/{{ inventory_hostname }}/redis.conf
  module_defaults:
    ansible.builtin.template: { src: "{{ rendered }}", owner: redis, group: redis, mode: "0640" }
  tasks:
    # The server rewrites redis.conf when its role changes, so only a copy shows whether the rendered file is new.
    - name: Compare the rendered file with the last one
      ansible.builtin.template:
        dest: /etc/redis/redis.conf.rendered
      check_mode: true
      diff: false
      register: compared

    - name: Restart the server on its new file
      when: compared is changed and not ansible_check_mode
      block:
        # The password goes in on standard input, where other users of the host cannot see it.
        - name: Read its role
          when: deployment == 'sessions'
          ansible.builtin.shell: &read_role
            cmd: REDISCLI_AUTH=$(cat) redis-cli --user admin INFO replication
            stdin: "{{ secrets.ADMIN_PASSWORD }}"
          register: before
          changed_when: false
          failed_when: "'NOAUTH' in before.stdout"
          no_log: true

        # This rewrites redis.conf too, so it comes before the new file.
        - name: Switch over to a replica
          when: before is not skipped and 'role:master' in before.stdout and 'connected_slaves:0' not in before.stdout
          delegate_to: localhost
          become: false
          ansible.builtin.command:
            cmd: cachewright failover sessions --yes
            chdir: "{{ playbook_dir }}"
          changed_when: true

        - name: Stop the server
          ansible.builtin.systemd: { name: redis-server, state: stopped }

        - name: Fill in the secrets
          ansible.builtin.template:
            dest: /etc/redis/redis.conf.next
          diff: false

        - name: Install redis.conf, with the current role
          ansible.builtin.command: runuser -u redis /etc/cachewright-scripts/keep-roles.sh /etc/redis/redis.conf.next /etc/redis/redis.conf
          changed_when: true

        - name: Start the server
          ansible.builtin.systemd: { name: redis-server, state: started, enabled: true }

        # A server that was a primary on its own, as in the first run, has no set to join yet.
        - name: Wait until it has all data
          when: before is not skipped and not ('role:master' in before.stdout and 'connected_slaves:0' in before.stdout)
          ansible.builtin.shell: *read_role
          register: after
          until: "'master_link_status:up' in after.stdout or 'state=online' in after.stdout"
          retries: 300
          delay: 2
          changed_when: false
          no_log: true

        # This comes last, so that the next run repeats these steps if one of them has failed.
        - name: Keep a copy of the rendered file
          ansible.builtin.command: mv /etc/redis/redis.conf.next /etc/redis/redis.conf.rendered
          changed_when: true

- name: Make new servers replicas
  hosts: sessions
  gather_facts: false
  tasks:
    - name: Install bootstrap.sh
      become: true
      ansible.builtin.copy:
        src: out/sessions/bootstrap.sh
        dest: /etc/cachewright-scripts/bootstrap.sh
        mode: "0755"

    - name: Run bootstrap.sh
      run_once: true
      ansible.builtin.shell:
        cmd: REDISCLI_AUTH=$(cat) /etc/cachewright-scripts/bootstrap.sh --user admin
        stdin: "{{ secrets.ADMIN_PASSWORD }}"
      register: formed
      changed_when: "'nothing was changed' not in formed.stdout"

- name: Install the sentinels, on one host at a time
  hosts: sentinels
  become: true
  gather_facts: false
  serial: 1
  module_defaults:
    ansible.builtin.template: { src: "out/sentinels-main/{{ inventory_hostname }}/sentinel.conf", owner: redis, group: redis, mode: "0640" }
  tasks:
    - name: Compare the rendered file with the last one
      ansible.builtin.template:
        dest: /etc/redis/sentinel.conf.rendered
      check_mode: true
      diff: false
      register: compared

    - name: Restart the sentinel on its new file
      when: compared is changed and not ansible_check_mode
      block:
        - name: Fill in the secrets
          ansible.builtin.template:
            dest: /etc/redis/sentinel.conf.next
          diff: false

        - name: Stop the sentinel
          ansible.builtin.systemd: { name: redis-sentinel, state: stopped }

        - name: Install sentinel.conf, with the current roles
          ansible.builtin.command: runuser -u redis /etc/cachewright-scripts/keep-roles.sh /etc/redis/sentinel.conf.next /etc/redis/sentinel.conf
          changed_when: true

        - name: Start the sentinel
          ansible.builtin.systemd: { name: redis-sentinel, state: started, enabled: true }

        - name: Keep a copy of the rendered file
          ansible.builtin.command: mv /etc/redis/sentinel.conf.next /etc/redis/sentinel.conf.rendered
          changed_when: true

- name: Install memcached, on one host at a time
  hosts: pages
  become: true
  gather_facts: false
  serial: 1
  tasks:
    - name: Install its flags
      ansible.builtin.copy:
        src: out/pages/{{ inventory_hostname }}/memcached.argv
        dest: /etc/memcached.conf
        mode: "0644"
      notify: Restart memcached

  handlers:
    - name: Restart memcached
      ansible.builtin.systemd: { name: memcached, state: restarted, enabled: true }
