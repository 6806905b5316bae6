import t from "tap";
import type { PullOptions } from "../../../src/agent/runtime/container-runtime.ts";
import { imageNotFoundError } from "../../../src/agent/runtime/io/docker/images/docker-images.ts";
import { RegistryAccess } from "../../../src/features/images/io/registry-access.ts";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import { type StoredValue, storedValueKey } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, task, template } from "../../builders.ts";

const image = "a.test/web:1";
const options = { signal: new AbortController().signal };

/**
 * n1 runs the image for `shop`. Each credential's token is its name, and the registry accepts one.
 */
function accessWhere(accepted: string, refusal = "denied") {
  const specs = [serviceSpec({ template: template({ image }) })];
  const logins = ["a.test", "shop@a.test", "blog@a.test", "a.test:5000", "shop@b.test"].map(
    (name): StoredValue => ({ kind: "login", name, labels: {}, current: 1, versions: [] }),
  );
  const tried: string[] = [];
  const authenticate = ({ login }: PullOptions) => {
    tried.push(Object.values(login ?? ["none"]).join());
    return tried.at(-1) === accepted;
  };
  const access = new RegistryAccess({
    self: nodeId("n1"),
    state: new Cell({
      ...applyAll([{ kind: "put_services", specs, nowMs: 0 }], clusterOf("n1")),
      tasks: new Map([[task().id, task()]]),
      values: new Map(logins.map((each) => [storedValueKey(each), each])),
    }),
    open: async ({ name }) => Buffer.from(JSON.stringify({ identitytoken: name })),
    runtime: {
      ensureImage: async (_, options) => {
        if (!authenticate(options))
          throw imageNotFoundError(image, `${refusal}: ${tried.at(-1)}`, undefined);
      },
      pinImage: async (_, options) => (authenticate(options) ? "pinned" : undefined),
    },
  });
  return { access, tried };
}

t.test("a pull tries the namespace's credential, the cluster-wide one, then none", async (t) => {
  const { access, tried } = accessWhere("none");
  await access.pull(image, options);
  t.strictSame(tried, ["shop@a.test", "a.test", "none"]);
  await t.rejects(accessWhere("blog@a.test").access.pull(image, options), {
    code: "image_not_found",
    message: /denied: shop@a\.test/,
  });
});

t.test("a pull that times out is not retried with other credentials", async (t) => {
  const { access, tried } = accessWhere("none", "i/o timeout");
  await t.rejects(access.pull(image, options));
  t.strictSame(tried, ["shop@a.test"]);
});

t.test("a tag is resolved with the credentials of the submitting namespace", async (t) => {
  const { access, tried } = accessWhere("a.test");
  t.equal(await access.pin(image, { ...options, namespace: "blog" }), "pinned");
  t.strictSame(tried, ["blog@a.test", "a.test"]);
});
