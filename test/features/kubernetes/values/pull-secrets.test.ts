import t from "tap";
import { RegistryAccess } from "../../../../src/features/images/io/registry-access.ts";
import { findPullLogins } from "../../../../src/features/images/pull-secrets.ts";
import { KubeHarness } from "../harness.ts";
import { pod } from "../workloads/manifests.ts";
import { object, options, runPod, secret } from "./manifests.ts";

const login = { username: "ann", password: "a:b" };
const config = (address: string) =>
  JSON.stringify({ auths: { [address]: { auth: btoa("ann:a:b") } } });

t.test("a credential goes only to the registry and path that it names", async (t) => {
  for (const [address, image, isSent] of [
    ["https://index.docker.io/v1/", "team/web", true],
    ["https://index.docker.io/v1/", "a.test/web", false],
    ["a.test", "a.test:5000/web", false],
    ["a.test", "a.test.example/web", false],
    ["*.a.test", "eu.a.test/web", true],
    ["a.test/team", "a.test/team/web:1", true],
    ["a.test/team", "a.test/other/web:1", false],
  ] as const) {
    const values = new Map([[".dockerconfigjson", Buffer.from(config(address))]]);
    t.strictSame(findPullLogins(values, image), isSent ? [login] : [], `${address} for ${image}`);
  }
});

for (const owner of ["pod", "account"]) {
  t.test(`the pull secrets of the ${owner} pin an image, and pull it on a non-voter`, async (t) => {
    const used: unknown[] = [];
    await using api = await KubeHarness.start({
      deps: { pinImage: async (_, { logins = [] }) => void used.push(...logins) },
    });
    const [image, names] = [
      "a.test/web:1",
      { imagePullSecrets: [{ name: "missing" }, { name: "pull" }] },
    ];
    const { nodeId: self } = await runPod(
      api,
      secret("pull", { ".dockerconfigjson": config("a.test") }),
      object("ServiceAccount", "default", owner === "account" ? names : {}),
      pod({ image }, { nodeName: "n2", ...(owner === "pod" && names) }),
    );
    const { sets } = await api.valueSetNode(self);
    await new RegistryAccess({
      self,
      state: api.deps.state,
      open: () => Promise.reject(),
      openSet: (set) => sets.open(set, options),
      runtime: { ensureImage: async (_, given) => void used.push(given.login) },
    }).pull(image, options);
    t.strictSame(used, [login, login]);
  });
}
