# Installs the plain files of cachewright.toml for Debian's own units, and rolls out their later changes.
#
#   export CACHE_PASSWORD=... ADMIN_PASSWORD=...    # each password of the spec; in a rotation, the old ones as NAME_OLD
#   cachewright render -o out
#   cachewright plan --no-ssh                       # shows what will happen
#   ansible-playbook -i inventory.ini playbook.yml  # with `-e accept=lockout,downtime` for changes with these risks
#
# `cachewright explain files` has the reasons for these steps.
- name: Prepare the hosts, and start new servers
  hosts: all
  any_errors_fatal: true
  become: true
  gather_facts: false
  tasks:
    # These fill the placeholders in the files.
    - name: Read the passwords
      ansible.builtin.set_fact:
        secrets: "{{ secrets | default({}) | combine({item: lookup('env', item) or undef('set ' + item)}) }}"
      loop: "{{ lookup('file', 'out/' + inventory_hostname + '/' + rendered) | regex_findall('secrets[.](\\w+)') }}"
      no_log: true

    - name: Install the package
      ansible.builtin.apt: { name: "{{ unit }}", lock_timeout: 600 }

    - name: Install keep-roles.sh
      ansible.builtin.copy: { src: out/scripts/, dest: /etc/cachewright-scripts/, mode: "0755", directory_mode: "0755" }

    # A server cannot start before its host has the address that it binds. Debian's units then fail five times at once,
    # and systemd gives up.
    - name: Let the unit wait for a late address at boot
      ansible.builtin.copy:
        src: late-address.conf
        dest: /etc/systemd/system/{{ unit }}.service.d/
        mode: "0644"
      notify: Reload systemd

    - name: Fill in the secrets
      ansible.builtin.template: { src: "out/{{ inventory_hostname }}/{{ rendered }}", dest: "{{ path }}.next", owner: "{{ owner }}", mode: "0600" }
      diff: false

    # Servers rewrite their files, so only a copy of the last rendered file shows what has changed.
    - name: Compare the file with the last one
      ansible.builtin.shell: |
        hidden() { grep -P {{ hidden | quote }} "{{ path }}.$1"; }
        if ! test -e {{ path }}.last; then echo new
        elif cmp -s {{ path }}.next {{ path }}.last; then echo same
        elif test "$(hidden next)" = "$(hidden last)"; then echo changed
        else echo hidden; fi
      register: file
      changed_when: false

    - name: Refuse to treat a server with keys or a password as new
      when: file.stdout == 'new' and unit == 'redis-server'
      ansible.builtin.shell: "! redis-cli INFO keyspace | grep 'keys=\\|NOAUTH'  # to take it over, copy its file to {{ path }}.last"
      changed_when: false

    - name: Start a new server
      when: file.stdout == 'new'
      ansible.builtin.include_tasks: restart.yml

  handlers:
    - name: Reload systemd
      ansible.builtin.systemd: { daemon_reload: true }

- name: Change the running servers
  hosts: all
  any_errors_fatal: true
  gather_facts: false
  vars:
    restarts: "{{ (applied.stdout | from_json).restarts }}"
  tasks:
    # Exit code 1 with a result means that something is left, such as a restart.
    - name: Apply all that needs no restart, and wait until the servers are healthy
      run_once: true
      delegate_to: localhost
      ansible.builtin.command: &apply
        cmd: cachewright apply --no-ssh --yes --format json {{ '--accept=' + accept if accept is defined else '' }}
        chdir: "{{ playbook_dir }}"
      register: applied
      failed_when: &has_failed applied.stdout == '' or applied.rc > 1
      changed_when: applied.stdout != '' and (applied.stdout | from_json).steps != []

    - name: Refuse a restart that is blocked, or has risks that are not accepted
      run_once: true
      ansible.builtin.assert:
        that:
          - restarts | selectattr('operation', 'eq', 'manual') | list == []
          - restarts | map(attribute='risks') | flatten | map(attribute='risk') is subset(accept | default('') | split(','))
        fail_msg: "{{ applied.stderr_lines }}"

    - name: Install the file, with the current roles
      when: file.stdout == 'changed'
      become: true
      ansible.builtin.shell: runuser -u {{ owner }} /etc/cachewright-scripts/keep-roles.sh {{ path }}.next {{ path }} && cp -p {{ path }}.next {{ path }}.last
      changed_when: true

    - name: List the servers that must restart, replicas first
      ansible.builtin.add_host: { name: "{{ item.deployment }}/{{ item.nodes[0] }}", groups: restart }
      loop: "{{ restarts | selectattr('operation', 'eq', 'restart') }}"
      loop_control: { label: "{{ item.description }}" }

    - name: Add those with a change that they do not show
      when: file.stdout == 'hidden'
      ansible.builtin.group_by: { key: restart }

- name: Restart what needs it, one server at a time
  hosts: restart
  serial: 1
  gather_facts: false
  tasks:
    - name: Switch over, if it is the primary
      when: "'sessions' in group_names"
      delegate_to: localhost
      ansible.builtin.command: { cmd: "cachewright failover @{{ inventory_hostname | basename }} --yes", chdir: "{{ playbook_dir }}" }
      changed_when: true

    - name: Restart it on its new file
      become: true
      ansible.builtin.import_tasks: restart.yml

    - name: Wait until the servers are healthy
      delegate_to: localhost
      ansible.builtin.command: *apply
      register: applied
      failed_when: *has_failed
      changed_when: false
