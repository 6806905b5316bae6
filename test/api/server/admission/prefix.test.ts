// A deploy token for the prefix `shop-pr-`, beside namespaces with similar names.

import t from "tap";
import { routes } from "../../../../src/api/contract/cluster/tokens.ts";
import type { ServiceSpec } from "../../../../src/model/spec/index.ts";
import type { Command } from "../../../../src/model/state/index.ts";
import { listUsedNamespaces } from "../../../../src/model/state/limits/state-size.ts";
import { serviceSpec, template } from "../../../builders.ts";
import { AdmissionFixture, down, put, putSecret, volume } from "./fixture.ts";

const pattern = "shop-pr-*";
const outside = ["shop", "shop-pr", "shop-prod", "shop-pr_1", "shop_pr-1", "my-shop-pr-1"];

function project(namespace: string, source = `${namespace}_data`): ServiceSpec {
  return serviceSpec({
    namespace,
    template: template({ mounts: [volume(source)] }),
    ingress: [{ host: `${namespace.replace("_", "--")}.test`, path: "/", port: 80 }],
  });
}

const createCluster = () => new AdmissionFixture([pattern]);

t.test(
  "it deploys to new namespaces with its prefix, and removes only the named one",
  async (t) => {
    const cluster = createCluster();
    for (const namespace of ["shop-pr-1", "shop-pr-10"]) {
      t.equal(
        cluster.commit(putSecret(`${namespace}_key`)),
        "",
        "a secret comes before its service",
      );
      t.equal(cluster.commit(put(project(namespace))), "");
      t.equal(cluster.ownerOf(`volume ${namespace}_data`), namespace);
    }
    t.equal(cluster.commit(down("shop-pr-1")), "");
    t.strictSame([...listUsedNamespaces(cluster.state)], ["shop-pr-10"]);
    t.equal(cluster.commit(put(project("shop-pr-1"))), "", "a preview can return");
  },
);

for (const exists of [true, false]) {
  t.test(
    `it gains nothing in a similar namespace that ${exists ? "runs" : "is new"}`,
    async (t) => {
      for (const namespace of outside) {
        const cluster = createCluster();
        if (exists) cluster.admin(putSecret(`${namespace}_key`), put(project(namespace)));
        const attempts: Record<string, Command> = {
          deploy: put(project(namespace)),
          remove: down(namespace),
          "set its secret": putSecret(`${namespace}_key`),
          "mount its volume": put(project("shop-pr-1", `${namespace}_data`)),
          "remove its login": {
            kind: "remove_value",
            value: { kind: "login", name: `${namespace}@registry.test` },
          },
        };
        if (exists)
          attempts["take its host"] = put({
            ...project("shop-pr-1"),
            ingress: project(namespace).ingress,
          });
        for (const [attempt, command] of Object.entries(attempts))
          t.match(cluster.commit(command), /^forbidden/, `${namespace}: ${attempt}`);
        t.match(await cluster.request("listServices", { query: { namespace } }), /^forbidden/);
      }
    },
  );
}

t.test("a name that only begins with the prefix is not its own", async (t) => {
  const cluster = createCluster().admin(put(project("shop", "shop-pr-1_shared")));
  for (const name of ["shop-pr-data", "shop-pr-{{.Node.Hostname}}", "shop-pr-1_shared"])
    t.match(cluster.commit(put(project("shop-pr-1", name))), /^forbidden/, name);
  t.equal(cluster.commit(put(project("shop-pr-1", "shop-pr-1_data{{.Task.Slot}}"))), "");
});

t.test("the API accepts only a prefix that ends with a dash and has no underscore", async (t) => {
  const accepts = (entry: string) =>
    routes.createToken.body.safeParse({ role: "deploy", ttlMs: 1_000, namespaces: [entry] })
      .success;
  t.ok(accepts(pattern));
  for (const entry of ["*", "-*", "pr*", "shop_*", "shop_pr-*", "*-pr", "pr-*-*", "pr-**"])
    t.notOk(accepts(entry), entry);
});
