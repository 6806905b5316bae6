import { readFileSync } from "node:fs";
import { Readable } from "node:stream";
import t from "tap";
import { ResponseError } from "../../../src/api/client/client.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { ApiError } from "../../../src/api/contract/problem.ts";
import { backup } from "../../../src/cli/commands/cluster/backup.ts";
import { exportManifest } from "../../../src/cli/commands/deploy/manifest.ts";
import { explainOldDaemon, requireKnownSettings } from "../../../src/cli/session/daemon-version.ts";
import { compareWithRelease, currentRelease } from "../../../src/lib/releases.ts";
import { quietSession, statusWith } from "../views.ts";

/** A session whose daemon answers every request with its status. */
function sessionOf(version: string) {
  const body = JSON.stringify({ ...statusWith({ hasQuorum: true }), version });
  const send = async () => ({ status: 200, lines: Readable.from([body]) });
  return quietSession(createApiClient({ send }));
}

t.test("the current release is that of the package", async (t) => {
  const path = new URL("../../../package.json", import.meta.url);
  t.equal(compareWithRelease(JSON.parse(readFileSync(path, "utf8")).version, currentRelease), 0);
});

t.test("an error is blamed on the daemon's age only if that can be its cause", async (t) => {
  const errors = {
    route: new ApiError("not_found", "", { reason: "unknown_route" }),
    field: new ApiError("invalid", "", { reason: "unknown_field" }),
    response: new ResponseError("internal", ""),
    missing: new ApiError("not_found", ""),
    forbidden: new ApiError("forbidden", ""),
  };
  for (const [version, expected] of [
    ["0.5.3", ["route", "field", "response", "missing"]],
    ["0.6.3", ["route", "field", "response"]],
    [`${currentRelease}.0-rc.1`, []],
  ] as const) {
    const blamed: string[] = [];
    for (const [name, error] of Object.entries(errors)) {
      const explained = await explainOldDaemon(sessionOf(version), error);
      if (explained?.message.startsWith(`n1 runs Skein ${version}, which is too old`))
        blamed.push(name);
    }
    t.strictSame(blamed, expected, version);
  }
});

t.test("backup and export refuse a daemon whose settings the CLI may not know", async (t) => {
  const message = /^n1 runs Skein 0\.99\.0, .* Upgrade the CLI\.$/;
  await t.rejects(backup(sessionOf("0.99.0"), "-", { secrets: false }), { message });
  await t.rejects(exportManifest(sessionOf("0.99.0"), "shop", {}), { message });
  await t.rejects(backup(sessionOf("0.5.0"), "-", { secrets: false }), { message: /too old/ });
  for (const version of ["0.6.0", `${currentRelease}.9`])
    await t.resolves(requireKnownSettings(sessionOf(version)), version);
});
