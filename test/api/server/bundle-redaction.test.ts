import t from "tap";
import { createRedactor, redactSettings } from "../../../src/api/server/bundle-redaction.ts";
import { messageOf } from "../../../src/lib/index.ts";
import { runCommand } from "../../../src/lib/io/run-command.ts";
import { runProgram } from "../../../src/lib/io/run-program.ts";
import { mask } from "../../../src/model/reasons/mask.ts";
import { applyAll, clusterOf, serviceSpec, template } from "../../builders.ts";

const specWith = (environment: Record<string, string>) =>
  serviceSpec({
    template: template({
      image: "postgres",
      environment,
      command: ["serve --with=t0p.s3cret please"],
    }),
  });
const revisions = [{ A: "earlier" }, { A: "blueberry", USER: "postgres", B: "a1b2c3d4e5f6" }];
const state = applyAll(
  revisions.map((environment) => ({
    kind: "put_services",
    specs: [specWith(environment)],
    nowMs: 0,
  })),
  clusterOf("n1"),
);

t.test("the redactor masks spec values wherever they occur, and keeps names", async (t) => {
  const redact = createRedactor(state);
  const cases = {
    'It does not know "blueberry".': `It does not know "${mask}".`,
    "earlier, t0p.s3cret.": `${mask}, ${mask}.`,
    "http://db/a1b2c3d4e5f6/x": `http://db/${mask}/x`,
    "please pull postgres": "please pull postgres",
    'ended with exit code 1, after printing "anything"': `ended with exit code 1, after printing ${mask}`,
    "joins with skein1_WyJhIl0": `joins with ${mask}`,
  };
  t.strictSame(redact([{ texts: Object.keys(cases) }]), [{ texts: Object.values(cases) }]);
});

t.test("the redactor masks what a failing program has printed", async (t) => {
  const redact = createRedactor(state);
  const { signal } = new AbortController();
  const print = "echo 401 for ops Marmalade >&2";
  const errors = [
    await runCommand(["sh", "-c", `${print}; exit 1`], { signal }).catch(messageOf),
    await runCommand(["sh", "-c", `${print}; kill $$`], { signal }).catch(messageOf),
    await runProgram(["sh", "-c", `${print}; exit 1`]).catch(messageOf),
    "restic failed on s3:host/bucket (Marmalade). Check the repository.",
    "Cannot fetch https://git.test/app: remote: Marmalade",
    "chart: helm failed: line 1\nMarmalade",
    "btrfs send failed: Marmalade.",
    "the scanner failed on n1: Marmalade",
  ];
  for (const error of errors) {
    t.match(error, "Marmalade");
    t.notMatch(String(redact(`The hook failed: ${error}`)), "Marmalade", error);
  }
  t.equal(redact(errors[0]), `sh ended with status 1: ${mask}`, "the outcome stays");
});

t.test("the redactor masks a lower-case password in a command", async (t) => {
  const scripts = [
    "server --requirepass marmalade",
    "mysql -p marmalade",
    "PASSWORD=marmalade server",
    "curl -u ops:marmalade localhost",
    "psql -c \"alter user app password 'marmalade'\"",
    "redis-cli auth marmalade",
  ];
  for (const script of scripts) {
    const spec = serviceSpec({ template: template({ command: ["sh", "-c", script] }) });
    const deployed = applyAll([{ kind: "put_services", specs: [spec], nowMs: 0 }], clusterOf("n1"));
    t.equal(
      createRedactor(deployed)("the server refuses marmalade"),
      `the server refuses ${mask}`,
      script,
    );
  }
});

t.test("redactSettings masks the token, but not the path of its file", async (t) => {
  t.strictSame(redactSettings({ token: "a", tokenFile: "/t", httpPort: 80 }), {
    token: mask,
    tokenFile: "/t",
    httpPort: 80,
  });
});
