{{/* A model of the workloads, Services and ConfigMaps of app-template, a chart that runs any image. */}}

{{/* The name of an entry in `controllers` or `service`. It has a suffix only if there are several. */}}
{{- define "name" }}
{{- $suffix := .entry.nameOverride | default .entry.suffix }}
{{- if and (not $suffix) (gt (len .all) 1) (not .entry.primary) (ne .key "main" .release) }}{{ $suffix = .key }}{{ end }}
{{- .entry.forceRename | default (list .release $suffix | compact | join "-") }}
{{- end }}

{{/* The entries of a map that are not turned off. */}}
{{- define "enable" }}
{{- range $key, $entry := . }}{{ if or (not $entry) (eq (toString $entry.enabled) "false") }}{{ $_ := unset $ $key }}{{ end }}{{ end }}
{{- end }}

{{- define "container" }}
{{- $container := .container }}
- name: {{ .key | toYaml }}
  image: {{ list $container.image.repository $container.image.tag | compact | join ":" | toYaml }}
  {{- range $field := list "command" "args" }}
  {{- with get $container $field }}
  {{ $field }}: {{ ternary (list .) . (kindIs "string" .) | toJson }}
  {{- end }}
  {{- end }}
  env:
  {{- range $key, $value := $container.env }}
  {{- if not (kindIs "map" $value) }}
  - {{ dict "name" $key "value" $value | toJson }}
  {{- else if or (hasKey $value "value") $value.valueFrom }}
  - {{ merge (dict) $value (dict "name" $key) | toJson }}
  {{- else }}
  - {{ dict "name" $key "valueFrom" $value | toJson }}
  {{- end }}
  {{- end }}
  envFrom:
  {{- range $container.envFrom }}
  - {{ if .secret }}{{ dict "secretRef" (dict "name" .secret) | toJson }}
    {{- else if .config }}{{ dict "configMapRef" (dict "name" .config) | toJson }}
    {{- else }}{{ toJson . }}{{ end }}
  {{- end }}
  {{- range $field := list "resources" "securityContext" "lifecycle" "ports" "workingDir" }}
  {{- with get $container $field | default (get $.defaults $field) }}
  {{ $field }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- range $kind, $probe := $container.probes }}
  {{- if and $probe.custom (ne (toString $probe.enabled) "false") }}
  {{ $kind }}Probe: {{ toJson $probe.spec }}
  {{- end }}
  {{- end }}
  volumeMounts:
  {{- range $key, $volume := .volumes }}
  {{- $mounts := concat $volume.globalMounts (index $volume "advancedMounts" $.controller $.key) }}
  {{- if not (or $volume.globalMounts $volume.advancedMounts) }}
  {{- $mounts = list (merge (dict "path" $volume.mountPath) (pick $volume "subPath" "readOnly")) }}
  {{- end }}
  {{- range $mounts }}
  - {{ merge (dict "name" $key "mountPath" (.path | default (print "/" $key))) (pick . "subPath" "readOnly") | toJson }}
  {{- end }}
  {{- end }}
  {{- range $claim := .claims }}
  {{- range concat $claim.globalMounts (index $claim "advancedMounts" $.key) | default (list (dict "path" $claim.mountPath)) }}
  - {{ merge (dict "name" $claim.name "mountPath" (.path | default (print "/" $claim.name))) (pick . "subPath") | toJson }}
  {{- end }}
  {{- end }}
{{- end }}

{{- $values := deepCopy .Values }}
{{- $release := .Release.Name }}
{{- with $values.global.nameOverride }}{{ if not (contains . $release) }}{{ $release = print $release "-" . }}{{ end }}{{ end }}
{{- $release = $values.global.fullnameOverride | default $release }}

{{- $controllers := $values.controllers }}
{{- $volumes := $values.persistence }}
{{- /* Before version 2, the values describe one container, and a volume must be turned on. */}}
{{- if not $controllers }}
{{- $main := merge (dict "containers" (dict "main" $values)) $values.controller }}
{{- $_ := set $main "pod" (dict "securityContext" $values.podSecurityContext "hostNetwork" $values.hostNetwork) }}
{{- $_ := set $main "statefulset" (pick $values "volumeClaimTemplates") }}
{{- $controllers = dict "main" $main }}
{{- range $key, $volume := $volumes }}{{ if not $volume.enabled }}{{ $_ := unset $volumes $key }}{{ end }}{{ end }}
{{- end }}
{{- range list $controllers $volumes $values.service $values.configMaps }}{{ include "enable" . }}{{ end }}

{{- range $key, $controller := $controllers }}
{{- $type := $controller.type | default "deployment" }}
{{- $kind := get (dict "deployment" "Deployment" "statefulset" "StatefulSet" "daemonset" "DaemonSet") $type }}
{{- $name := include "name" (dict "release" $release "key" $key "entry" $controller "all" $controllers) }}
{{- $claims := ternary $controller.statefulset.volumeClaimTemplates nil (eq $type "statefulset") }}
{{- if $kind }}
---
apiVersion: apps/v1
kind: {{ $kind }}
metadata: {name: {{ toYaml $name }}}
spec:
  replicas: {{ ternary 1 $controller.replicas (kindIs "invalid" $controller.replicas) | toJson }}
  selector: {matchLabels: {release: {{ toYaml $release }}, controller: {{ toYaml $key }}}}
  {{- if eq $type "deployment" }}
  strategy: {type: {{ $controller.strategy | default "Recreate" | toYaml }}}
  {{- else if eq $type "statefulset" }}
  serviceName: {{ toYaml $release }}
  volumeClaimTemplates:
  {{- range $claims }}
  - metadata: {name: {{ toYaml .name }}}
    spec: {{ dict "accessModes" (list .accessMode) "storageClassName" .storageClass "resources" (dict "requests" (dict "storage" .size)) | toJson }}
  {{- end }}
  {{- end }}
  template:
    metadata: {labels: {release: {{ toYaml $release }}, controller: {{ toYaml $key }}}}
    spec:
      {{- range $field, $value := omit (merge (dict) $controller.pod $values.defaultPodOptions) "labels" "annotations" }}
      {{- if $value }}
      {{ toYaml $field }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      {{- range $field := list "initContainers" "containers" }}
      {{ $field }}:
      {{- include "enable" (get $controller $field) }}
      {{- range $containerKey, $container := get $controller $field }}
      {{- $defaults := $controller.defaultContainerOptions }}
      {{- include "container" (dict "key" $containerKey "container" $container "controller" $key "defaults" $defaults "volumes" $volumes "claims" $claims) | indent 6 }}
      {{- end }}
      {{- end }}
      volumes:
      {{- range $volumeKey, $volume := $volumes }}
      {{- if or $volume.globalMounts (not $volume.advancedMounts) (hasKey $volume.advancedMounts $key) }}
      - name: {{ toYaml $volumeKey }}
        {{- $own := print $release "-" ($volume.identifier | default $volumeKey) }}
        {{- if eq $volume.type "emptyDir" }}
        emptyDir: {{ pick $volume "medium" "sizeLimit" | toJson }}
        {{- else if eq $volume.type "configMap" }}
        configMap: {{ merge (dict "name" ($volume.name | default $own)) (pick $volume "items") | toJson }}
        {{- else if eq $volume.type "secret" }}
        secret: {{ merge (dict "secretName" ($volume.name | default $own)) (pick $volume "items") | toJson }}
        {{- else if eq $volume.type "hostPath" }}
        hostPath: {path: {{ toYaml $volume.hostPath }}}
        {{- else if eq $volume.type "nfs" }}
        nfs: {{ pick $volume "server" "path" | toJson }}
        {{- else if eq $volume.type "custom" }}
        {{- toYaml $volume.volumeSpec | nindent 8 }}
        {{- else }}
        persistentVolumeClaim: {claimName: {{ $volume.existingClaim | default $own | toYaml }}}
        {{- end }}
      {{- end }}
      {{- end }}
{{- end }}
{{- end }}

{{- range $key, $service := $values.service }}
{{- include "enable" $service.ports }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "name" (dict "release" $release "key" $key "entry" $service "all" $values.service) | toYaml }}
  annotations: {{ toJson $service.annotations }}
spec:
  {{- range $field, $value := pick $service "type" "clusterIP" "externalIPs" "loadBalancerIP" "loadBalancerSourceRanges" }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
  selector: {release: {{ toYaml $release }}, controller: {{ $service.controller | default (first (keys $controllers)) | toYaml }}}
  ports:
  {{- range $service.ports }}
  - {{ pick . "port" "targetPort" "nodePort" | toJson }}
  {{- end }}
{{- end }}

{{- range $key, $map := $values.configMaps }}
{{- /* From version 4 on, a single ConfigMap has no suffix. */}}
{{- range list $release (print $release "-" $key) | compact | uniq }}
{{- if or (ne . $release) (eq (len $values.configMaps) 1) }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ toYaml . }}}
data: {{ toJson $map.data }}
{{- end }}
{{- end }}
{{- end }}
