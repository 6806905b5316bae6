import { readFileSync } from "node:fs";
import t from "tap";
import { exitCodeOf } from "../../../src/cli/session/exit-code.ts";
import { CodedError } from "../../../src/lib/index.ts";

const unit = readFileSync(new URL("../../../deploy/skein.service", import.meta.url), "utf8");

/** Reads a key from one section, since systemd would ignore it in another. */
function setting(section: string, key: string): string | undefined {
  const text = unit.split(/^\[/m).find((each) => each.startsWith(`${section}]`)) ?? "";
  return new RegExp(`^${key}=(.*)$`, "m").exec(text)?.[1];
}

function isRestarted(code: string): boolean {
  const last = setting("Service", "RestartPreventExitStatus")?.split(" ") ?? [];
  return !last.includes(String(exitCodeOf(new CodedError(code, "It ends."))));
}

t.test("systemd keeps restarting a daemon after a transient failure", async (t) => {
  t.equal(setting("Unit", "StartLimitIntervalSec"), "0");
  t.equal(setting("Service", "Restart"), "always");
  for (const code of ["storage_failed", "port_taken", "unreachable", "engine_unreachable"]) {
    t.ok(isRestarted(code), code);
  }
});

t.test(
  "systemd does not restart a duplicate node, which would take over at the original's restart",
  async (t) => {
    t.notOk(isRestarted("forbidden"));
  },
);

t.test("tasks survive the daemon, and the daemon survives a task's OOM kill", async (t) => {
  t.equal(setting("Service", "KillMode"), "process");
  t.equal(setting("Service", "OOMPolicy"), "continue");
});
