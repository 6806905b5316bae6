import t from "tap";
import type { DeployContext } from "../../../src/api/client/deploy-context.ts";
import { prepareServices } from "../../../src/client/deploy/prepare.ts";
import { resolveSpecs } from "../../../src/features/services/resolve-specs.ts";
import { currentRelease, previousRelease } from "../../../src/lib/releases.ts";
import type { Manifest } from "../../../src/model/spec/index.ts";
import { releasesMinVersion } from "../../../src/model/state/fsm/cluster-version.ts";
import { parseValid } from "../../compose/parse.ts";
import { KubeHarness } from "../kubernetes/harness.ts";

const manifest = parseValid(`
name: shop
services:
  db: {image: postgres, deploy: {update_config: {failure_action: rollback}}}
`);

t.test("a database's `failure_action` is stored only once every node knows it", async (t) => {
  await using kube = await KubeHarness.start();
  const { facts, signal } = kube.deps;
  for (const [rules, expected] of [
    [releasesMinVersion - 1, undefined],
    [releasesMinVersion, true],
  ] as const) {
    const deps = {
      facts: () => ({ ...facts(), state: { ...facts().state, rules } }),
      pinImage: async () => undefined,
      isPortTaken: async () => false,
    };
    const [spec] = await resolveSpecs(deps, manifest.services, { isDryRun: true, signal });
    t.equal(spec?.rollsBackDatabase, expected);
  }
});

t.test("the client sends that setting only to a daemon that knows it", async (t) => {
  for (const [release, expected] of [
    [previousRelease, undefined],
    [currentRelease, true],
  ] as const) {
    const sent: unknown[] = [];
    const call = async (
      route: string,
      { body }: { readonly body?: Pick<Manifest, "services"> },
    ) => {
      if (route === "status") return { version: `${release}.0` };
      sent.push(body?.services[0]?.rollsBackDatabase);
      throw new Error("the first request with specs");
    };
    const { signal } = new AbortController();
    const workingDirectory = import.meta.dirname;
    const context = { client: { call }, signal, workingDirectory, environment: {} };
    const options = { isDryRun: true, files: { files: [], environment: {} } };
    await t.rejects(
      prepareServices(context as unknown as DeployContext, manifest, options),
      /the first request with specs/,
    );
    t.strictSame(sent, [expected]);
  }
});
