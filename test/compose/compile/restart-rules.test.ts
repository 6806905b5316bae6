import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { parseValid } from "../parse.ts";

const sidecar = 'b: {image: b, network_mode: "service:a"';
const cases: readonly (readonly [services: string, mayComplete?: readonly string[]])[] = [
  ["a: {image: a}", [""]],
  ["a: {image: a, scale: 2, mem_limit: 1g, mem_reservation: 1g, cpus: 0.5}", [""]],
  ["a: {image: a, platform: linux/arm64, gpus: all}", [""]],
  ["a: {image: a, x-machines: [n1], volumes: ['/srv:/srv'], pids_limit: 9}", [""]],
  ["a: {image: a, healthcheck: {disable: true}}", [""]],
  ["a: {image: a, x-machines: [n1, n2], pre_start: [{command: prepare}]}", [""]],
  ["a: {image: a, restart: always}"],
  ["a: {image: a, restart: on-failure}"],
  ["a: {image: a, deploy: {replicas: 1}}"],
  ["a: {image: a, ports: ['80:80']}"],
  ["a: {image: a, expose: [80]}"],
  ["a: {image: a, healthcheck: {test: check}}", [""]],
  ["a: {image: a, healthcheck: {interval: 5s}}", [""]],
  ["a: {image: a, scale: 2, deploy: {resources: {limits: {memory: 64M}}}}", [""]],
  ["a: {image: a, deploy: {labels: {a: b}, placement: {constraints: [node.labels.a==b]}}}", [""]],
  ["a: {image: a, restart: always, healthcheck: {test: check}, mem_limit: 1g}"],
  ["a: {image: a, deploy: {mode: global}}"],
  ["a: {image: a, deploy: {restart_policy: {delay: 5s}}}"],
  ["a: {image: a, x-behavior: compose}"],
  [`a: {image: a}, ${sidecar}}`, ["a", "b"]],
  [`a: {image: a, ports: ['80:80']}, ${sidecar}}`, ["b"]],
  [`a: {image: a}, ${sidecar}, restart: always}`],
];

for (const [services, mayComplete] of cases) {
  t.test(`${services} may ${mayComplete ? "" : "not "}complete, also as exported`, async (t) => {
    const { namespace, services: specs } = parseValid(`services: {${services}}`);
    t.strictSame(
      specs.flatMap((spec) => spec.mayComplete ?? []),
      mayComplete ?? [],
    );
    t.strictSame(parseValid(renderManifestText({ namespace, services: specs })).services, specs);
  });
}

t.test("a service that may complete has the template of one that always restarts", async (t) => {
  const [a, b] = parseValid("services: {a: {image: a}, b: {image: a, restart: always}}").services;
  t.strictSame(a?.template.restart, b?.template.restart);
});

t.test("only a service with a number of attempts gives up", async (t) => {
  const { services } = parseValid(`services:
  a: {image: a, restart: "on-failure:2"}
  b: {image: a, deploy: {restart_policy: {max_attempts: 2}}}
  c: {image: a, restart: "on-failure:0"}
  d: {image: a, restart: "on-failure:2", deploy: {mode: replicated-job}}`);
  t.strictSame(
    services.map(({ givesUp }) => givesUp),
    [true, true, undefined, undefined],
  );
});
