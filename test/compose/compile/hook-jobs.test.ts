import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { findPrivilegedSettings } from "../../../src/model/spec/confinement.ts";
import { oneOffOrigin, type ServiceSpec } from "../../../src/model/spec/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { findProblems, parseValid, webFile } from "../parse.ts";

const project = `
name: shop
services:
  db: {image: "db:1"}
  web:
    image: web:1
    entrypoint: /start
    command: serve
    user: app
    working_dir: /srv
    environment: {A: "1", B: "1"}
    secrets: [token]
    volumes: ["data:/data"]
    ports: ["8080:80"]
    extra_hosts: ["legacy:192.0.2.1"]
    cap_drop: [ALL]
    read_only: true
    healthcheck: {test: "true"}
    depends_on: {db: {condition: service_started, restart: true}}
    x-pre_deploy: {command: upgrade, timeout: 1m}
    pre_start:
      - {command: migrate, environment: {B: "2"}}
      - {image: "tools:1", command: chown, privileged: true}
  side:
    image: side:1
    network_mode: service:web
    pre_start: [{command: warm}]
volumes: {data: {}}
secrets: {token: {environment: TOKEN}}
`;

function compile(text: string, name: string): ServiceSpec {
  const spec = parseValid(text).services.find((each) => each.name === name);
  if (spec === undefined) throw new Error(`There is no service ${name}.`);
  return spec;
}

const dependenciesOf = ({ dependsOn = [] }: ServiceSpec) => dependsOn.map(({ service }) => service);

t.test("each hook is a job that waits for the dependencies and the hooks before it", async (t) => {
  const order = ["db", "web-pre-deploy", "web-pre-start-1", "web-pre-start-2", "side-pre-start-1"];
  t.strictSame(dependenciesOf(compile(project, "web")), order);
  for (const [index, name] of order.entries().drop(1)) {
    const job = compile(project, name);
    t.strictSame(dependenciesOf(job), order.slice(0, index), name);
    t.match(job.mode, { kind: "replicated-job", completions: 1, retries: 0 });
    t.equal(oneOffOrigin(job), "web");
    t.strictSame(job.ports, []);
    t.equal(job.template.isHealthCheckDisabled, true);
  }
  t.equal(compile(project, "side-pre-start-1").template.image, "side:1");
});

t.test(
  "a `pre_start` step has the service's data, but not its program or restrictions",
  async (t) => {
    const service = compile(project, "web").template;
    const { template } = compile(project, "web-pre-start-1");
    matchWhole(t, template, {
      image: "web:1",
      command: ["migrate"],
      user: "app",
      workingDirectory: "/srv",
    });
    t.strictSame(template.environment, { A: "1", B: "2" });
    t.strictSame(template.mounts, service.mounts);
    t.strictSame(template.values, service.values);
    t.strictSame(template.engine, { extraHosts: service.engine?.extraHosts });
    t.equal(template.entrypoint, undefined);
    t.strictSame(template.capDrop, []);
    t.equal(template.readOnlyRoot, false);

    const other = compile(project, "web-pre-start-2");
    t.equal(other.template.user, undefined, "another image has its own user");
    t.strictSame(
      findPrivilegedSettings(other),
      ["`privileged`"],
      "a deploy token cannot deploy it",
    );
  },
);

t.test("`x-pre_deploy` keeps the service's entrypoint and restrictions", async (t) => {
  const { template, hook } = compile(project, "web-pre-deploy");
  matchWhole(t, template, { entrypoint: ["/start"], command: ["upgrade"], capDrop: ["ALL"] });
  t.equal(template.environment["UNCLOUD_HOOK_PRE_DEPLOY"], "true");
  t.equal(hook?.timeoutMs, 60_000);
  t.equal(
    compile(webFile("x-pre_deploy: {command: a}"), "web-pre-deploy").hook?.timeoutMs,
    300_000,
  );
});

t.test("hooks do not change the containers of their service", async (t) => {
  const withHook = compile(webFile("x-pre_deploy: {command: a}"), "web");
  t.strictSame(withHook.template, compile(webFile(""), "web").template);
});

t.test("a service without replicas runs no hook", async (t) => {
  const { mode } = compile(webFile("scale: 0\npre_start: [{command: a}]"), "web-pre-start-1");
  t.strictSame(mode, { kind: "replicated", replicas: 0 });
});

t.test("an export has the hooks as they were written", async (t) => {
  const manifest = parseValid(project);
  const text = renderManifestText(manifest);
  t.notMatch(text, /pre-start|pre-deploy|UNCLOUD/);
  t.strictSame(parseValid(text).services, manifest.services);
});

t.test("a step that writes to a volume beside the previous version is reported", async (t) => {
  t.match(
    parseValid(project).notices.join("\n"),
    "`pre_start` can write to `/data` while the previous `web` still runs",
  );
  t.strictSame(parseValid(webFile("pre_start: [{command: a}]")).notices, []);
});

t.test("invalid hooks and uncloud's unsupported settings are refused", async (t) => {
  const secret = (source: string) => `secrets: {db: {${source}}}`;
  const cases: Readonly<Record<string, string>> = {
    [webFile("x-pre_deploy: {user: root}")]: "`x-pre_deploy` has no `command`",
    [webFile("pre_start: [migrate]")]: "an entry of `pre_start` must be a map",
    [webFile("pre_start: [{image: Tools}]")]: "`pre_start.image` must be the name of an image",
    [webFile("pre_start: [{per_replica: true}]")]:
      "`pre_start.per_replica` is not supported yet; use an init container",
    [`${webFile("pre_start: [{command: a}]")}  web-pre-start-1: {image: a}`]:
      "is named `web-pre-start-1`, like another service",
    [webFile("") + secret("x-command: pass db")]:
      "`x-command` is not supported yet; put its output in a variable",
    [webFile("environment: {P: 'secret://db'}") + secret("file: ./db")]:
      "`secret://` in the variable `P` is not supported yet",
  };
  for (const [text, problem] of Object.entries(cases)) {
    const problems = findProblems(text);
    t.equal(problems.length, 1, problem);
    t.match(problems[0], problem);
  }
  t.strictSame(findProblems(webFile("environment: {P: 'secret://other'}")), []);
});

t.test("--allow-ignored does not accept `secret://` in a variable", async (t) => {
  const variable = "environment: {P: 'secret://db'}";
  for (const keys of [variable, `pre_start: [{command: a, ${variable}}]`]) {
    const text = `${webFile(keys)}secrets: {db: {file: ./db}}`;
    matchWhole(
      t,
      findProblems(text, { allowIgnored: true }),
      [/`secret:\/\/` .* never ignored/],
      keys,
    );
  }
});

t.test("a job that only a dependency implies is retried only if the file says so", async (t) => {
  const retries: Readonly<Record<string, number>> = {
    "": 0,
    "deploy: {mode: replicated}": 0,
    "restart: on-failure": 3,
    "deploy: {restart_policy: {max_attempts: 2}}": 2,
    "deploy: {mode: replicated-job}": 3,
  };
  const app = "  app: {image: a, depends_on: {web: {condition: service_completed_successfully}}}";
  for (const [keys, count] of Object.entries(retries))
    t.match(compile(webFile(keys) + app, "web").mode, { retries: count }, keys || "no keys");
});
