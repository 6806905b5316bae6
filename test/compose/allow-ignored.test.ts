import t from "tap";
import { findProblems, parseValid, webFile } from "./parse.ts";

const lenient = { allowIgnored: true };

/** Builds a file with two services. `lines` go under `web`, and `rest` at the top level. */
function file(lines: string, rest = ""): string {
  return `${webFile(lines)}  db:\n    image: db:1\n${rest}\n`;
}

t.test("Keys that protect data or access are rejected even with allowIgnored", async (t) => {
  const cases: readonly (readonly [why: string, lines: string, rest?: string])[] = [
    ["an unsupported mount type", "volumes: [{type: cluster, source: a, target: /a}]"],
    ["the network of a VPN's container", "network_mode: container:vpn"],
    ["another isolation", "isolation: hyperv"],
    ["a pre_start hook per replica", "pre_start: [{command: ./prepare.sh, per_replica: true}]"],
  ];
  for (const [why, lines, rest] of cases) {
    t.test(why, async (t) => {
      const [strict, anyway] = [
        findProblems(file(lines, rest)),
        findProblems(file(lines, rest), lenient),
      ];
      t.equal(strict.length, 1, strict.join("\n"));
      t.match(strict[0], /^c\.yaml:\d+:\d+: .*not (?:supported|brought to the machines) yet/);
      t.equal(anyway.length, 1, anyway.join("\n"));
      t.match(anyway[0], /yet, and is never ignored: it protects data or access/);
    });
  }

  t.test("except in a service of an inactive profile", async (t) => {
    const text = file(
      "profiles: [debug]\nnetwork_mode: container:vpn\nsecrets: [a]\nnetworks: [front]",
      "networks: {front: {driver: macvlan}}",
    );
    t.strictSame(findProblems(text), []);
  });
});

t.test("Harmless keys are accepted with a notice, without allowIgnored", async (t) => {
  const cases: readonly (readonly [lines: string, notice: string, rest?: string])[] = [
    ["mac_address: 02:00:00:00:00:01", "`mac_address` has no effect; you can remove it"],
    ["annotations: {a: b}", "`annotations` has no effect; you can remove it"],
    [
      "volumes: ['/a:/b:z']",
      "the mount option `z` or `Z` has no effect; if SELinux is enabled, label the directory on the nodes with `chcon`",
    ],
    [
      "deploy: {restart_policy: {condition: always}}",
      "`deploy.restart_policy.condition: always` is read as `any`; write `any`",
    ],
    [
      "deploy: {rollback_config: {failure_action: rollback}}",
      "`deploy.rollback_config.failure_action: rollback` is read as `pause`; write `pause`",
    ],
  ];
  for (const [lines, notice, rest] of cases) {
    t.test(lines, async (t) => {
      const { notices } = parseValid(file(lines, rest));
      t.strictSame(
        notices.map((each) => each.replace(/^c\.yaml:\d+:\d+: /, "")),
        [notice],
      );
    });
  }

  t.test("default values produce no notice", async (t) => {
    const lines =
      "ports: ['0.0.0.0:80:80', '${NONE:-}:81:81']\ntmpfs: '/a:rw,noexec,nosuid'\nnetwork_mode: default\nsecrets: []\nisolation: default";
    t.strictSame(parseValid(file(lines)).notices, []);
  });
});

t.test(
  "Unsupported keys that change a service are rejected unless allowIgnored is set",
  async (t) => {
    const cases: readonly (readonly [lines: string, what: string])[] = [
      ["use_api_socket: true", "`use_api_socket`"],
      ["pid: service:db", "`pid: service:db`"],
    ];
    for (const [lines, subject] of cases) {
      t.test(lines, async (t) => {
        const [problem = "", ...others] = findProblems(file(lines));
        t.match(problem, /^c\.yaml:4:\d+: .* is not supported yet/);
        t.ok(problem.includes(subject), problem);
        t.strictSame(others, []);
        const { notices } = parseValid(file(lines), lenient);
        const notice = problem.replace("not supported yet", "not supported yet, and is ignored");
        t.strictSame(notices, [notice]);
      });
    }
  },
);

t.test("An undeclared network is rejected", async (t) => {
  t.strictSame(findProblems(file("networks: [default, frnt]")), [
    "c.yaml:4:25: the network `frnt` is not declared; add `frnt:` under the top-level `networks:`",
  ]);
});
