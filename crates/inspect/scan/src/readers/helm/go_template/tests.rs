use cachewright_diagnostic::{MappedText, Sources};

use super::{Engine, Stop};
use crate::yaml::Yaml;

const VALUES: &str = r#"name: shop
port: 6379
auth: {enabled: no, quoted: "no", zero: 0}
flags: [--hz, "20"]
config: {maxmemory: 1gb, appendonly: "yes"}
text: |
  save 60 1
  dir "/data"
numbers: [100000000, 1234567, 999999, 7.0]
"#;

fn render(template: &str) -> (Result<MappedText, Stop>, Sources) {
    let mut sources = Sources::default();
    let [values, template] =
        [("values.yaml", VALUES), ("a.yaml", template)].map(|(name, text)| sources.add(name, text));
    let [values, template] = [values, template].map(|id| sources.mapped_source(id));
    let mut read_file = |_: &MappedText| None;
    let mut engine = Engine::new(&mut read_file);
    let objects =
        [(values.with_text("Values"), engine.heap.add_yaml(&Yaml::parse(&values).unwrap()[0]).unwrap())];
    let root = engine.heap.new_map(objects).unwrap();
    let output = engine.add("a", &template).and_then(|()| engine.render("a", &root));
    (output, sources)
}

/// The outputs are those of Helm 4.2.0.
#[test]
fn templates_give_what_helm_gives() {
    for (template, expected) in [
        (
            "{{ range .Values.numbers }}{{ . }} {{ int . }} {{ toYaml . }};{{ end }}",
            "1e+08 100000000 100000000;1.234567e+06 1234567 1234567;999999 999999 999999;7 7 7;",
        ),
        ("{{ .Values.name }}:{{ .Values.port }}{{ .Values.missing }}", "shop:6379"),
        ("{{ if .Values.auth.enabled }}a{{ else if .Values.auth.quoted }}b{{ else }}c{{ end }}", "b"),
        (
            "{{ .Values.auth.enabled }} {{ .Values.auth.zero | default 5 }} {{ not .Values.flags }}",
            "false 5 false",
        ),
        ("{{ with .Values.config }}{{ .maxmemory }} {{ $.Values.name }}{{ end }}", "1gb shop"),
        (
            "{{ range $key, $value := .Values.config }}{{ $key }}={{ $value }} {{ end }}",
            "appendonly=yes maxmemory=1gb ",
        ),
        (
            "{{ range $i := until 5 }}{{ if eq $i 1 }}{{ continue }}{{ end }}{{ if gt $i 2 }}{{ break }}{{ end }}{{ $i }}{{ end }}",
            "02",
        ),
        ("{{ $a := 1 }}{{ if true }}{{ $a = 2 }}{{ $a := 3 }}{{ end }}{{ $a }}", "2"),
        (r#"{{ define "n" }}<{{ . }}>{{ end }}{{ template "n" 1 }}{{ include "n" "x" | upper }}"#, "<1><X>"),
        (r#"{{ printf "%s-%d %q" .Values.name (add 1 2) "a" | trunc 8 | trimSuffix " " }}"#, r#"shop-3 ""#),
        (
            r#"{{ or .Values.missing "b" }} {{ and .Values.missing .Values.missing.deep }}|{{ coalesce "" 0 "c" }} {{ ternary "y" "n" false }}"#,
            "b |c n",
        ),
        (
            "{{ .Values.text | quote }} {{ .Values.name | squote }} {{ .Values.missing | quote }}",
            r#""save 60 1\ndir \"/data\"\n" 'shop' "#,
        ),
        ("{{ .Values.text | trim | nindent 2 }}", "\n  save 60 1\n  dir \"/data\""),
        (
            r#"{{ toYaml .Values.config | fromYaml | keys | sortAlpha | join "," }} {{ toYaml .Values.flags | fromYamlArray | last }}"#,
            "appendonly,maxmemory 20",
        ),
        (
            r#"{{ tpl "{{ .Values.port }}" . }} {{ "a.b" | replace "." "-" }} {{ .Values.name | b64enc }}"#,
            "6379 a-b c2hvcA==",
        ),
        (
            r#"{{ $m := merge (dict "a" 1 "b" "") (dict "a" 2 "b" 3) }}{{ $m.a }}{{ $m.b }} {{ (mergeOverwrite $m (dict "a" 4)).a }}"#,
            "13 4",
        ),
        (
            r#"{{ index .Values "flags" 0 }} {{ dig "x" "y" "none" .Values.config }} {{ hasKey .Values "port" }} {{ has "20" .Values.flags }}"#,
            "--hz none true true",
        ),
        (
            r#"{{ semverCompare ">=1.19-0" "v1.35.0" }} {{ semverCompare "<7.0.0" "7.2.4" }} {{ kindIs "string" .Values.port }}"#,
            "true false false",
        ),
        (
            r#"{{ regexFind "[0-9.]+" "v7.2-alpine" }} {{ regexReplaceAll "-.*" "7.2-alpine" "" }} {{ div (mul .Values.port 2) 3 }}"#,
            "7.2 7.2 4252",
        ),
    ] {
        assert_eq!(render(template).0.as_deref(), Ok(expected), "{template}");
    }
}

#[test]
fn each_word_points_to_where_it_is_written() {
    let (output, sources) =
        render("hz 10\n{{- .Values.text | nindent 2 }}{{ toYaml .Values.config }} {{ print \"port\" }}");
    let output = output.unwrap();
    for (word, file, line) in
        [("hz", "a.yaml", 1), ("dir", "values.yaml", 8), ("1gb", "values.yaml", 5), ("port", "a.yaml", 2)]
    {
        let start = output.find(word).unwrap();
        let span = output.slice(start..start + word.len()).span();
        let place = sources.locate(span);
        assert_eq!((sources.slice(span), place.file, place.start.line), (word, file, line));
    }
}

#[test]
fn what_cannot_be_known_stops_a_template() {
    for template in [
        "{{ genCA \"ca\" 1 }}",
        "{{ include \"common.names.fullname\" . }}",
        "{{ if eq (randAlphaNum 1) \"a\" }}a{{ end }}",
        "{{ .Values.config }}",
        "{{ div 1 0 }}",
        "{{ if }}",
    ] {
        assert_eq!(render(template).0.err(), Some(Stop::Unsupported), "{template}");
    }
}

#[test]
fn hostile_templates_reach_a_limit() {
    for template in [
        "{{ define \"a\" }}{{ include \"a\" . }}{{ end }}{{ include \"a\" . }}",
        "{{ $m := dict }}{{ $_ := set $m \"m\" $m }}{{ toYaml $m }}",
        "{{ $t := \"ab\" }}{{ range until 99 }}{{ $t = print $t $t }}{{ end }}",
        "{{ $l := list 1 }}{{ range until 60 }}{{ $l = list $l $l }}{{ end }}{{ toJson $l }}",
        "{{ until 999999999999 }}",
        "{{ indent 999999999999 \"a\" }}",
    ] {
        assert_eq!(render(template).0.err(), Some(Stop::Limit), "{template}");
    }
}
