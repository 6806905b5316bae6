import { readFileSync } from "node:fs";
import t from "tap";
import { exitCodeOf } from "../../../src/cli/session/exit-code.ts";
import { CodedError } from "../../../src/lib/index.ts";

const unit = readFileSync(new URL("../../../deploy/skein.service", import.meta.url), "utf8");

/** In another section systemd would pass it over. */
function setting(section: string, key: string): string | undefined {
  const text = unit.split(/^\[/m).find((each) => each.startsWith(`${section}]`)) ?? "";
  return new RegExp(`^${key}=(.*)$`, "m").exec(text)?.[1];
}

function isStartedAgain(code: string): boolean {
  const last = setting("Service", "RestartPreventExitStatus")?.split(" ") ?? [];
  return !last.includes(String(exitCodeOf(new CodedError(code, "It ends."))));
}

t.test("systemd goes on starting a daemon for which something comes late", async (t) => {
  t.equal(setting("Unit", "StartLimitIntervalSec"), "0");
  t.equal(setting("Service", "Restart"), "always");
  for (const code of ["storage_failed", "port_taken", "unreachable", "engine_unreachable"]) {
    t.ok(isStartedAgain(code), code);
  }
});

t.test("but no copy of a node, which would run at the original's next restart", async (t) => {
  t.notOk(isStartedAgain("forbidden"));
});

t.test("tasks do not end with the daemon, nor does it with one of them", async (t) => {
  t.equal(setting("Service", "KillMode"), "process");
  t.equal(setting("Service", "OOMPolicy"), "continue");
});
