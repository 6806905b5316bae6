import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { containersOf, type ServiceSpec } from "../../../src/model/spec/index.ts";
import { findProblems, parseValid } from "../parse.ts";

const services = `
services:
  plain: {image: a}
  always: {image: a, restart: unless-stopped}
  failing: {image: a, restart: on-failure}
  delayed: {image: a, deploy: {restart_policy: {delay: 1s}}}
  job: {image: a, deploy: {mode: replicated-job}}
  pod: {image: a, depends_on: {init: {condition: service_completed_successfully}}, x-pod: pod}
  init: {image: a, x-pod: pod}
  side: {image: a, network_mode: "service:pod", restart: "no"}
  vpn: {image: a}
  client: {image: a, network_mode: "service:vpn", restart: always}
`;

function listRestarts(specs: readonly ServiceSpec[]) {
  const entries = specs.flatMap((spec) =>
    containersOf(spec.template).map(({ name, template }) => [
      name || spec.name,
      template.restart.condition,
    ]),
  );
  return Object.fromEntries(entries);
}

function listReporting(specs: readonly ServiceSpec[]): string {
  return specs.flatMap(({ name, onlyReportsHealth }) => (onlyReportsHealth ? name : [])).join(" ");
}

t.test(
  "x-behavior: compose restarts only what asks for it, and its checks only report",
  async (t) => {
    const specs = parseValid(`x-behavior: compose${services}`).services;
    t.strictSame(listRestarts(specs), {
      plain: "none",
      always: "any",
      failing: "on-failure",
      delayed: "any",
      job: "none",
      pod: "none",
      init: "on-failure",
      side: "on-failure",
      // A pod restarts as a whole, so one container that asks for it is enough.
      vpn: "any",
      client: "any",
    });
    t.equal(listReporting(specs), "always delayed failing job plain pod vpn");
  },
);

t.test("x-behavior: skein is the same as no key", async (t) => {
  const specs = parseValid(services).services;
  t.strictSame(parseValid(`x-behavior: skein${services}`).services, specs);
  t.equal(listReporting(specs), "");
});

t.test("an override file sets the key for the services of the first", async (t) => {
  const files = [
    { name: "compose.yaml", text: services },
    { name: "compose.override.yaml", text: "x-behavior: compose" },
  ];
  const expected = parseValid(`x-behavior: compose${services}`).services;
  t.strictSame(parseValid("", { files }).services, expected);
});

const mixed = `x-behavior: compose${services}  own: {image: a, x-behavior: skein}\n`;

t.test("a service's own key overrides the project's", async (t) => {
  const own = parseValid(mixed).services.filter(({ name }) => name === "own");
  t.strictSame(listRestarts(own), { own: "any" });
  t.equal(listReporting(own), "");
});

for (const [name, text] of Object.entries({ all: `x-behavior: compose${services}`, some: mixed })) {
  t.test(`an export keeps the behavior of ${name} services`, async (t) => {
    const { namespace, services: specs } = parseValid(text);
    const file = renderManifestText({ namespace, services: specs });
    t.strictSame(parseValid(file).services, specs);
    t.equal(/^x-behavior: compose$/m.test(file), name === "all", "at the top level if all agree");
  });
}

t.test("an unknown value is reported once, with the choices", async (t) => {
  const problems = findProblems(`x-behavior: docker${services}`);
  t.equal(problems.length, 1);
  t.match(problems[0], /^c\.yaml:1:13: `x-behavior`.*compose/);
});
