import t from "tap";
import type { ApiClient } from "../../../../src/api/client/client.ts";
import { planValues } from "../../../../src/client/deploy/secrets/stage-secrets.ts";
import { parseManifest } from "../../../../src/compose/parse-manifest.ts";
import { startSecrets } from "../../../../src/features/secrets/io/start-secrets.ts";
import { assert } from "../../../../src/lib/index.ts";
import { quietSession } from "../../../cli/views.ts";
import { virtualCluster } from "../../../daemon/virtual-cluster.ts";

for (const kind of ["secret", "config"] as const) {
  t.test(`a blank ${kind} replaces no content, and nothing else is stored with it`, async (t) => {
    const { open, submit, state, signal } = virtualCluster(t, "a");
    const { handlers } = startSecrets(await open("a"));
    const client = {
      call: (_: string, request: never) => handlers.putValue.handle(request),
    } as unknown as ApiClient;
    const text = JSON.stringify({
      name: "shop",
      services: { web: { image: "web", [`${kind}s`]: ["other", "pw"] } },
      [`${kind}s`]: { other: { environment: "OTHER" }, pw: { environment: "PW" } },
    });
    /** Resolves with the notices. */
    const up = async (PW: string, OTHER = "1") => {
      const files = {
        files: [{ name: "c.yaml", text }],
        environment: { PW, OTHER },
        directoryName: "shop",
      };
      const parsed = parseManifest(files);
      assert(parsed.kind === "valid", "the file is valid");
      const notes: string[] = [];
      const session = quietSession(client, { note: (note) => notes.push(note) });
      const values = await planValues(session, parsed.manifest, {
        files,
        isDryRun: false,
      });
      await submit({ kind: "put_services", specs: (await values.store()).services, nowMs: 0 });
      return notes.join("");
    };
    t.match(await up(""), "shop_pw is empty", "the first version may be blank");
    t.equal(await up("correct"), "");
    const before = state.get();
    for (const blank of ["", " \n"])
      await t.rejects(up(blank, "2"), /would lose its value: the variable PW is blank/);
    t.equal(state.get(), before);
    await client.call("putValue", {
      params: { kind, name: "shop_pw" },
      body: { data: "" },
      signal,
    });
    t.match(await up("\n"), "shop_pw is empty", "after it was emptied on purpose");
  });
}
