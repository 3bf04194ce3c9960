//! The templates of other tools: a repository's own charts, app-template, and the templates of Ansible roles.

use insta::assert_snapshot;

use crate::review::comment_for;
use crate::support::team::Team;

const CHART: [(&str, &str); 4] = [
    ("shop/Chart.yaml", "apiVersion: v2\nname: shop\nversion: 1.0.0\n"),
    (
        "shop/values.yaml",
        "redis:
  enabled: true
  tag: 7.2.4
  password: hunter2-hunter2
  config:
    maxmemory: 100mb
  tls: false
  backupSchedule: daily
",
    ),
    ("shop/templates/_helpers.tpl", r#"{{- define "shop.redis" }}{{ .Release.Name }}-redis{{ end }}"#),
    (
        "shop/templates/redis.yaml",
        r#"{{- if .Values.redis.enabled }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "shop.redis" . }}
spec:
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      containers:
        - name: redis
          image: "redis:{{ .Values.redis.tag }}"
          args:
            - --requirepass
            - {{ .Values.redis.password | quote }}
            {{- range $name, $value := .Values.redis.config }}
            - --{{ $name }}
            - {{ $value }}
            {{- end }}
            {{- if .Values.redis.tls }}
            - --tls-port
            - "6380"
            {{- end }}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: {{ include "shop.redis" . }}}
{{- end }}
"#,
    ),
];

fn check_chart(edit: &str, code: i32) -> String {
    let team = Team::empty();
    for (name, text) in CHART {
        team.write(name, text);
    }
    team.run(&format!("{edit}; cachewright check . --allow vulnerable-version"), code)
}

#[test]
fn a_finding_in_a_chart_points_to_its_values_and_hides_their_password() {
    assert_snapshot!(check_chart("sed -i s/maxmemory/maxmemroy/ shop/values.yaml", 1), @r#"
    error[unknown-directive]: Redis has no directive `maxmemroy`
     --> shop/values.yaml:6:5
      |
    6 |     maxmemroy: 100mb
      |     ^^^^^^^^^
      |
      = help: did you mean `maxmemory`?
      = note: a Redis 7.2.4 server refuses to start with it ("Bad directive or wrong number of arguments")

    SERVER         VERSION      WHERE                         CHECKED
    RELEASE-redis  Redis 7.2.4  shop/templates/redis.yaml:12  partly (unknown: maxmemory)

    1 server, 1 partly checked: 1 error, 1 silenced; run `cachewright explain RULE` for more
    "#);
}

#[test]
fn a_chart_that_cannot_be_rendered_is_named() {
    assert_snapshot!(check_chart("rm shop/templates/_helpers.tpl", 0), @"
    SERVER  VERSION  WHERE                         CHECKED
    shop    unknown  shop/templates/redis.yaml:13  no

    COULD NOT READ                WHY
    shop/templates/redis.yaml:13  `shop` is not checked: cannot read Helm charts
    These do not fail the run. `--deny partly-checked` does, and shows how to check them.
    To check a running server instead, `cachewright import --url URL -o cachewright.toml` writes its spec.
    `cachewright drift FILE --url URL` compares the server with its rendered configuration file.

    1 server, 1 not checked: no findings, 1 silenced
    ");
}

#[test]
fn edits_of_a_chart_are_changes_of_its_servers() {
    assert_snapshot!(comment_for(&CHART, "sed -i 's/100mb/50mb/; s/hunter2/hunter3/' shop/values.yaml"), @"
    ### Risks

    - **eviction** in `RELEASE-redis` of `shop/values.yaml`: maxmemory: if `used_memory` is above the new limit, the server evicts keys or refuses writes at once
    - **lockout** in `RELEASE-redis` of `shop/values.yaml`: requirepass: clients that log in with the current password can no longer connect; make sure that all clients have the new one

    <details open><summary><code>shop/values.yaml</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `RELEASE-redis` | `maxmemory` `100mb → 50mb` | restart, check first | `shop/values.yaml:6` |
    | `RELEASE-redis` | `requirepass` new secret | restart, check first |  |

    </details>
    ");
    assert_snapshot!(comment_for(&CHART, "sed -i 's/claimName: /&new-/' shop/templates/redis.yaml"), @"
    ### Risks

    - **data-loss** in `RELEASE-redis` of `shop/templates/redis.yaml`: volumes: the server then loads what is in the new place, or starts empty; check that the right data is there

    <details open><summary><code>shop/templates/redis.yaml</code></summary>

    | server | change | cost |
    |---|---|---|
    | `RELEASE-redis` | `volumes` `RELEASE-redis at /data → new-RELEASE-redis at /data` | restart, check first |

    </details>
    ");
    assert_snapshot!(comment_for(&CHART, "sed -i 's/enabled: true/enabled: false/' shop/values.yaml"), @"
    ### Risks

    - **removal** in `RELEASE-redis` of `shop/values.yaml`: no longer declared: make sure that no client still uses this server, or needs its data

    **Not compared:** `shop/values.yaml`

    <details open><summary><code>shop/values.yaml</code> (no longer declared)</summary>

    | server | change | cost |
    |---|---|---|
    | `RELEASE-redis` | `server` removed (no longer declared: Redis 7.2.4; saves its data on a volume; needs a password) | check first |

    </details>
    ");
}

#[test]
fn an_edit_that_the_values_do_not_reach_is_named() {
    assert_snapshot!(comment_for(&CHART, "sed -i s/6380/6381/ shop/templates/redis.yaml"), @"
    ### Cache changes

    **Not compared:** `shop/templates/redis.yaml`
    ");
    assert_snapshot!(comment_for(&CHART, "sed -i s/daily/weekly/ shop/values.yaml"), @"
    ### Cache changes

    **Not compared:** `shop/values.yaml`
    ");
}

#[test]
fn an_edit_for_a_dependency_that_is_not_known_is_named() {
    let metadata = format!("{}dependencies: [{{name: redis-ha, version: 4.0.0}}]\n", CHART[0].1);
    let values = format!("{}redis-ha: {{replicas: 3}}\n", CHART[1].1);
    let files = [(CHART[0].0, &*metadata), (CHART[1].0, &*values), CHART[2], CHART[3]];
    let comment = comment_for(&files, "sed -i 's/replicas: 3/replicas: 1/' shop/values.yaml");
    assert!(comment.contains("**Not compared:** `shop/values.yaml`"), "{comment}");
}

#[test]
fn a_chart_that_stops_rendering_has_no_removed_server() {
    assert_snapshot!(comment_for(&CHART, "sed -i 's/.Release.Name/genCA/' shop/templates/_helpers.tpl"), @"
    ### Cache changes

    **Not compared:** `shop/templates/_helpers.tpl`
    ");
}

const APP_TEMPLATE: &str = r#"apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: shop, namespace: shop}
spec:
  chart: {spec: {chart: app-template, version: 3.7.3}}
  values:
    controllers:
      web:
        containers: {app: {image: {repository: shop, tag: "1"}}}
      redis:
        containers:
          app: {image: {repository: redis, tag: 7.2.4}, args: [--maxmemory, 1gb]}
    service:
      web: {controller: web, ports: {http: {port: 80}}}
      redis: {controller: redis, type: ClusterIP, ports: {redis: {port: 6379}}}
    persistence:
      data: {existingClaim: redis, advancedMounts: {redis: {app: [{path: /data}]}}}
"#;

/// The chart gives the same names in its versions 3.0 to 5.5.
#[test]
fn app_template_is_read_as_the_pods_that_it_makes() {
    let comment =
        |edit: &str| comment_for(&[("shop.yaml", APP_TEMPLATE)], &format!("sed -i '{edit}' shop.yaml"));
    assert_snapshot!(comment("s/existingClaim: redis/type: emptyDir/; s/ClusterIP/LoadBalancer/"), @"
    ### Risks

    - **data-loss** in `shop-redis` of `shop.yaml`: volumes: a persistent volume becomes temporary: if the server keeps its data there, it starts empty, and loses its data whenever its pod or container is replaced
    - **exposure** in `shop-redis` of `shop.yaml`: published ports: more clients can reach the server; check who can, and that it needs a password
    - **warning** in `shop.yaml`: anyone who can reach `shop-redis` can use it without a password `[open-server]`

    <details open><summary><code>shop.yaml</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `shop-redis` | `published ports` `6379 (in the cluster) → 6379 (load balancer)` | apply the Service, check first | `shop.yaml:15` |
    | `shop-redis` | `volumes` `redis at /data → (none)` | restart, check first |  |

    </details>
    ");
    assert_snapshot!(comment(r#"s/tag: "1"/tag: "2"/"#), @"no server changes");
}

const ROLE: [(&str, &str); 2] = [
    (
        "roles/redis/defaults/main.yml",
        "redis_bind: 127.0.0.1
redis_password: hunter2-hunter2
redis_saves: {900: 1}
redis_replica: no
redis_package: redis-server
",
    ),
    (
        "roles/redis/templates/redis.conf.j2",
        "bind {{ redis_bind }}
requirepass {{ redis_password }}
maxmemory {{ ansible_memtotal_mb }}mb
{% for seconds, writes in redis_saves.items() %}
save {{ seconds }} {{ writes }}
{% endfor %}
{% if redis_replica | bool %}
replica-priority 10
{% endif %}
",
    ),
];

#[test]
fn the_template_of_a_role_is_compared_with_its_defaults() {
    let edit = "sed -i 's/127.0.0.1/0.0.0.0/; s/hunter2/hunter3/; s/900/60/' roles/redis/defaults/main.yml";
    assert_snapshot!(comment_for(&ROLE, edit), @"
    ### Risks

    - **exposure** in `roles/redis/templates/redis.conf.j2` of `roles/redis/defaults/main.yml`: bind: the server listens on more addresses; check who can reach them
    - **lockout** in `roles/redis/templates/redis.conf.j2` of `roles/redis/defaults/main.yml`: requirepass: clients that log in with the current password can no longer connect; make sure that all clients have the new one

    **Partly compared**

    - `roles/redis/templates/redis.conf.j2`: `roles/redis/templates/redis.conf.j2` is only partly checked: it is a template, and the values that its variables get are not known

    <details open><summary><code>roles/redis/defaults/main.yml</code></summary>

    | server | change | cost |
    |---|---|---|
    | `roles/redis/templates/redis.conf.j2` | `bind` `127.0.0.1 → 0.0.0.0` | live, check first |
    | `roles/redis/templates/redis.conf.j2` | `requirepass` new secret | live, check first |
    | `roles/redis/templates/redis.conf.j2` | `save` `900 1 → 60 1` | live |

    </details>
    ");
}

#[test]
fn an_edit_that_the_defaults_do_not_reach_is_named() {
    let edit = "sed -i 's/priority 10/priority 0/; s/redis-server/valkey/' roles/redis/*/*";
    assert_snapshot!(comment_for(&ROLE, edit), @"
    ### Cache changes

    **Not compared:** `roles/redis/defaults/main.yml`, `roles/redis/templates/redis.conf.j2`
    ");
}

#[test]
fn an_edited_condition_is_named_even_if_its_outcome_stays() {
    let comment = comment_for(
        &ROLE,
        "sed -i 's/redis_replica | bool/redis_primary is defined/' roles/redis/templates/*",
    );
    assert!(comment.contains("**Not compared:** `roles/redis/templates/redis.conf.j2`"), "{comment}");
}

#[test]
fn other_templates_are_compared_as_written_and_still_named() {
    let template = "port <%= @port %>\n<% if @durable %>\nappendonly yes\n<% end %>\nmaxmemory 2gb\n";
    assert_snapshot!(comment_for(&[("redis.conf.erb", template)], "sed -i s/2gb/1gb/ redis.conf.erb"), @"
    ### Risks

    - **eviction** in `redis.conf.erb`: maxmemory: if `used_memory` is above the new limit, the server evicts keys or refuses writes at once

    **Partly compared**

    - `redis.conf.erb`: `redis.conf.erb` is only partly checked: it is a template, and the values that its variables get are not known

    **Not compared:** `redis.conf.erb`

    <details open><summary><code>redis.conf.erb</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `redis.conf.erb` | `maxmemory` `2gb → 1gb` | live, check first | `redis.conf.erb:5` |

    </details>
    ");
}
