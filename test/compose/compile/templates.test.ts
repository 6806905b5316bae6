import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import {
  buildTemplateContext,
  expandTaskTemplate,
  expandTemplate,
} from "../../../src/model/spec/index.ts";
import { namedStorageWithoutClaims } from "../../../src/model/state/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { findProblems, parseValid, web, webFile } from "../parse.ts";

const where = {
  slot: 2,
  taskId: "abcdefgh2345",
  node: { id: `12D3KooW${"x".repeat(43)}z`, name: "n3" },
  platform: { os: "linux", arch: "arm64" },
};
const facts = buildTemplateContext(web("deploy: {labels: {tier: front, a.b: c}}"), where);
const nodeId = `${"x".repeat(24)}z`;

t.test("templates are expanded as in Go", async (t) => {
  const cases = {
    "{{.Service.Name}}/{{ .Task.Slot }}@{{.Node.Hostname}}": "default_web/2@n3",
    "{{.Task.Name}} {{.Node.ID}}": `default_web.2.abcdefgh2345 ${nodeId}`,
    "{{.Node.Platform}}": "{aarch64 linux}",
    '{{.Service.Labels.tier}}{{index .Service.Labels "a.b"}}{{index .Service.Labels "x"}}':
      "frontc",
    '{{index .Service.Labels "com.docker.stack.namespace"}}': "default",
    '{{join "-" .Node.Hostname .Task.Slot}}': "n3-2",
    "a \n{{- .Task.Slot -}}\n b {{-3}}": "a2b -3",
    "a {{- /* }} */ -}} b{{/* c */}}": "ab",
    '{{"{{"}}.Name}} {{`}}`}} {{"\\x41\\n"}}': "{{.Name}} }} A\n",
    '{{if eq .Task.Slot "1"}}a{{else if eq .Task.Slot "3" "2"}}b{{else}}c{{end}}d': "bd",
    '{{with .Node}}{{.Hostname}}{{$.Task.Slot}}{{end}}{{with ""}}a{{else}}b{{end}}': "n32b",
    "{{range $k, $v := .Service.Labels}}{{if lt (len $k) 5}}{{$k}}={{$v}}{{.}};{{end}}{{end}}":
      "a.b=cc;tier=frontfront;",
    "{{$a := 1}}{{$b := 1}}{{if true}}{{$a = 2}}{{$b := 2}}{{end}}{{print $a $b `c`}}": "2 1c",
    '{{.Task.Slot | printf "%q%03s%%" "a" | urlquery}}': "%22a%22002%25",
    '{{or "" "a" .Missing}}{{and 0 .Missing}}{{not ""}}{{slice .Task.ID 1 3}}': "a0truebc",
  };
  for (const [text, filled] of Object.entries(cases)) t.equal(expandTemplate(text, facts), filled);
  const env = (name: string) => (name === "A" ? "{{.Task.Slot}}" : "");
  t.equal(expandTemplate('{{env "A"}}{{or ("B" | env) 5}}', facts, { env }), "{{.Task.Slot}}5");
});

t.test("an invalid template reports its line and cause, and expansion is bounded", async (t) => {
  const cases = {
    "a\n{{.Task.Slot": /line 2 .* not closed/,
    "{{if 1}}\n{{1}}": /line 1 .* `if` has no `end`/,
    "{{end}}": /unexpected `end`/,
    "{{}}": /a value is missing/,
    "\n\n{{.Node.Name}}": /line 3 .* unknown field `Name` \(available: ID, Hostname, Platform\)/,
    "{{.constructor}}": /unknown field/,
    "{{toString 1}}": /unknown function `toString`/,
    "{{.Service.Labels.x}}": /`deploy.labels` has no `x`/,
    "{{eq .Task.Slot 1}}": /a slot is a string/,
    [`{{${"(".repeat(50_000)}}}`]: /nesting exceeds/,
    [`{{$a := "a"}}${"{{$a = print $a $a}}".repeat(40)}`]: /16 MiB/,
    ["{{range $.Service.Labels}}".repeat(30) + "{{end}}".repeat(30)]: /steps/,
  };
  for (const [text, why] of Object.entries(cases)) t.throws(() => expandTemplate(text, facts), why);
});

t.test("templates are expanded only in the environment, host name and mounts", async (t) => {
  const slot = "{{.Task.Slot}}";
  const lines = `hostname: 'h${slot}'\nenvironment: ['A=${slot}']\ncommand: ['${slot}']
labels: {a: '${slot}'}\nvolumes: ['/srv/${slot}:/a/${slot}', 'data:/b']`;
  const manifest = parseValid(`${webFile(lines)}volumes: {data: {name: 'd-${slot}'}}`);
  matchWhole(
    t,
    manifest.services.map(({ template }) => expandTaskTemplate(template, () => facts))[0],
    {
      hostname: "h2",
      environment: { A: "2" },
      mounts: [{ source: "/srv/2", target: "/a/2" }, { source: "d-2" }],
      command: [slot],
      labels: { a: slot },
    },
  );
  t.strictSame(manifest.notices, []);
  t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services);
  t.equal(buildTemplateContext(web("deploy: {mode: global}"), where).Task.Slot, nodeId);
});

t.test("templates of other programs are left unchanged", async (t) => {
  const environment = {
    ALERT: "{{ range .Alerts }}{{ .Labels.job }}{{ end }}",
    JINJA: "{{ name | upper }} {{ 1 }}",
    MIXED: "{{.Service.Name}} is {{.Status}}",
    TAG: "{{.Name}}/{{.Service}}",
  };
  const lines = `environment: ${JSON.stringify(environment)}`;
  t.strictSame(expandTaskTemplate(web(lines).template, () => facts).environment, environment);
  t.match(
    parseValid(webFile(lines)).notices.join("\n"),
    /^.*`MIXED` is passed to the container unchanged.*unknown field `Status`.*$/,
  );
});

t.test("an invalid template in a host name or mount is rejected", async (t) => {
  const refusal = (lines: string) => findProblems(webFile(lines)).join("\n");
  t.match(
    refusal("hostname: '{{.Node.HostName}}'"),
    /4:15: cannot expand the template in `hostname`: .* `HostName`/,
  );
  t.match(refusal("hostname: '{{.Node.ID}}{{.Node.ID}}{{.Node.ID}}'"), /at most 63.*it expands to/);
  t.match(
    refusal("volumes: ['/{{.Service.Labels.x}}:/a']"),
    /cannot expand the template in `volumes`/,
  );
});

t.test(
  "a volume named by slot or node has a location, but one named by task has none",
  async (t) => {
    const locations = (name: string) =>
      parseValid(`${webFile("volumes: ['v:/a']")}volumes: {v: {name: '${name}'}}`).services.flatMap(
        (spec) =>
          namedStorageWithoutClaims(spec, spec.template, 2).map(
            (each) => `${each.name}#${each.slot}`,
          ),
      );
    t.strictSame(locations("{{.Service.Name}}-{{.Task.Slot}}"), ["default_web-2#2"]);
    t.strictSame(locations("v-{{ .Node.Hostname }}"), ["v-{{.Node.Hostname}}#2"]);
    t.strictSame(locations("{{.Task.Name}}"), []);
  },
);
