import t from "tap";
import { foreignOwnerNotices } from "../../../../src/features/services/foreign-owners.ts";
import { serviceKey } from "../../../../src/lib/index.ts";
import type { MountSpec, ServiceSpec, TaskTemplate } from "../../../../src/model/spec/index.ts";
import {
  newClaims,
  ownersOf,
  volumeOwnership,
} from "../../../../src/model/state/admission/owners.ts";
import { maxOwnedPerNamespace } from "../../../../src/model/state/admission/policies.ts";
import { type Resource, resourceKey } from "../../../../src/model/state/admission/resource.ts";
import { normalizeResource } from "../../../../src/model/state/admission/resource-uses.ts";
import { maxOwners } from "../../../../src/model/state/fsm/apply-owners.ts";
import type { Command } from "../../../../src/model/state/index.ts";
import { applyAll, serviceSpec, template } from "../../../builders.ts";
import { podsOf } from "../../../model/state/objects/frontend-builders.ts";
import { AdmissionFixture, down, port, put, putSecret, volume } from "./fixture.ts";

const web = (fields: Partial<TaskTemplate> = {}, more: Partial<ServiceSpec> = {}) =>
  serviceSpec({ template: template(fields), ...more });
const mounting = (mount: MountSpec, more: Partial<ServiceSpec> = {}) =>
  web({ mounts: [mount] }, more);
const site = (namespace: string, path = "/") =>
  web({}, { namespace, ingress: [{ host: "a.example", path, port: 80 }] });
const host = { kind: "host", name: "a.example" } as const;
const assign = (resource: Resource, namespace: string): Command => ({
  kind: "set_owners",
  owners: [{ ...resource, namespace }],
});
const release = (resource: Resource): Command => ({ kind: "release_owner", resource });
const rollback: Command = {
  kind: "roll_back_service",
  service: serviceKey("shop", "web"),
  revision: 1,
  nowMs: 1,
};

t.test("a token cannot roll back to a spec that it may not submit", async (t) => {
  const cases: readonly (readonly [RegExp, Partial<TaskTemplate>])[] = [
    [/exclusive use of port 80/, { hostPorts: [port({ published: 80, mode: "host" })] }],
    [/address 198\.18\.1\.1/, { hostPorts: [port({ published: 81, address: "198.18.1.1" })] }],
    [/logging\.options\.path/, { engine: { logging: { options: { path: "/etc/x" } } } }],
    [
      /tmpfs option `bind`/,
      { mounts: [{ kind: "tmpfs", target: "/t", readOnly: false, tmpfsOptions: ["bind"] }] },
    ],
    [
      /label `skein\.namespace`/,
      { mounts: [{ ...volume("shop_a"), volumeLabels: { "skein.namespace": "blog" } }] },
    ],
    [/the volume shop_a\{\{if/, { mounts: [volume('shop_a{{if eq .Task.Slot "2"}}_data{{end}}')] }],
    [/the volume shop_a\/\.\./, { mounts: [volume("shop_a/../blog_data")] }],
    [/could match any image/, { image: "3f2a" }],
  ];
  for (const [reason, fields] of cases) {
    const fixture = new AdmissionFixture().admin(put(web(fields)), put(web()));
    t.match(await fixture.request("applyServices", { body: { services: [web(fields)] } }), reason);
    const params = { namespace: "shop", name: "web" };
    t.match(await fixture.request("rollBackService", { params, body: { revision: 1 } }), reason);
  }
});

t.test("a command that was admissible is refused once one input has changed", async (t) => {
  const [media, data] = [mounting(volume("media")), mounting(volume("shop_data"))];
  const values = [{ kind: "secret", name: "shop_key", version: 1, target: "/k" } as const];
  const rotate = { ...putSecret("shop_key"), version: 2 };
  const dotted = web({}, { network: { aliases: ["api.example"] } });
  const guest = web(
    {},
    {
      namespace: "blog",
      network: { attachments: [{ key: "a", name: "shop_default", isExternal: true }] },
    },
  );
  const cases: Record<string, readonly [before: Command[], command: Command, change: Command]> = {
    "another namespace claims the host first": [[], put(site("shop", "/a")), put(site("blog"))],
    "a volume is no longer shared": [[put(media)], put(media), put(web())],
    "a shared volume becomes read-only": [
      [put(media)],
      put(media),
      put(mounting({ ...volume("media"), readOnly: true })),
    ],
    "a volume is reassigned": [
      [put(data), put(web())],
      rollback,
      assign({ kind: "volume", name: "shop_data" }, "blog"),
    ],
    "a longer namespace appears": [[], put(mounting(volume("shop_eu_a"))), put(site("shop_eu"))],
    "a secret gets a foreign reader": [
      [putSecret("shop_key")],
      rotate,
      put(web({ values }, { namespace: "blog" })),
    ],
    "a secret gets a privileged reader": [
      [putSecret("shop_key")],
      rotate,
      put(web({ values, engine: { privileged: true } })),
    ],
    "a network becomes shared": [[], put(dotted), put(guest)],
    "a path is shared with another namespace": [
      [put(site("shop"))],
      put(site("shop", "/a/b")),
      put(site("blog", "/a")),
    ],
    "a quota is set": [
      [put(web())],
      down("shop"),
      { kind: "set_quota", namespace: "shop", quota: { tasks: 9 } },
    ],
    "the token is revoked": [[], put(web()), { kind: "revoke_token", tokenId: "ci" }],
  };
  for (const [name, [before, command, change]] of Object.entries(cases)) {
    const fixture = new AdmissionFixture().admin(...before);
    const { state } = fixture;
    t.equal(fixture.commit(command), "", `before ${name}`);
    // The same objects, so that a cached verdict would show.
    fixture.state = applyAll([change], state);
    t.match(fixture.commit(command), /^(?:forbidden|token_invalid)/, `after ${name}`);
  }
});

t.test(
  "a label cannot redirect the template of a borrowed volume or an earlier revision",
  async (t) => {
    const mount = volume('{{index .Service.Labels "v"}}');
    const fixture = new AdmissionFixture().admin(put(mounting(mount, { labels: { v: "media" } })));
    const labels = { v: "blog_data" };
    t.match(fixture.commit(put(mounting(mount, { labels }))), /not for the volume blog_data/);
    t.match(fixture.commit(put(web({}, { labels }))), /not for the volume blog_data/);
    t.equal(fixture.commit(put(mounting(mount, { labels: { v: "media", team: "a" } }))), "");
  },
);

t.test(
  "a volume that an admin defined as a host directory is not mounted by its name",
  async (t) => {
    const driver = { name: "local", options: { type: "none", o: "bind", device: "/etc" } };
    const fixture = new AdmissionFixture().admin(put(mounting({ ...volume("shop_etc"), driver })));
    const byName = put(mounting(volume("shop_etc"), { name: "other" }));
    t.match(fixture.commit(byName), /directory of the host/);
    t.match(fixture.admin(down("shop")).commit(byName), /not for the volume shop_etc/);
  },
);

t.test("a command that admission does not list is for admins", async (t) => {
  t.match(new AdmissionFixture().commit(assign(host, "shop")), /^forbidden.*set_owners/);
});

t.test(
  "an address is free once it is released, dropped from its service, or reassigned",
  async (t) => {
    const scenarios = [
      [down("blog"), release(host)],
      [put(web({}, { namespace: "blog" }))],
      [down("blog"), assign(host, "shop")],
      [down("blog"), put(site("shop")), down("shop")],
    ];
    for (const commands of scenarios) {
      const fixture = new AdmissionFixture().admin(put(site("blog")), ...commands);
      t.equal(fixture.commit(put(site("shop"))), "");
      t.equal(fixture.ownerOf("host a.example"), "shop");
    }
  },
);

t.test("a borrower does not inherit from an owner that is down", async (t) => {
  const fixture = new AdmissionFixture().admin(
    put(site("blog")),
    put(site("shop", "/a")),
    down("blog"),
  );
  t.equal(fixture.commit(put({ ...site("shop", "/a"), labels: { a: "b" } })), "");
  t.match(fixture.commit(put(site("shop"))), /another namespace owns the host name/);
  t.match(fixture.commit(release(host)), /^forbidden/);
});

t.test("a port chosen from a range avoids that of a namespace that is down", async (t) => {
  const fixture = new AdmissionFixture().admin(
    put(web({}, { namespace: "blog", ports: [port({ published: 9000 })] })),
    down("blog"),
  );
  t.equal(
    fixture.commit(put(web({}, { ports: [port({ among: { first: 9000, last: 9001 } })] }))),
    "",
  );
  t.equal(fixture.ownerOf("port 9001/tcp"), "shop");
});

t.test("a secret keeps its owner until it is removed", async (t) => {
  const secret = { kind: "secret", name: "shop_key" } as const;
  const fixture = new AdmissionFixture().admin(
    putSecret(secret.name),
    put(web({ values: [{ ...secret, version: 1, target: "/k" }] })),
  );
  t.match(fixture.commit(release(secret)), /is used by shop\/web/);
  t.match(fixture.admin(down("shop")).commit(release(secret)), /while it exists/);
  t.equal(
    fixture.admin({ kind: "remove_value", value: secret }).ownerOf("secret shop_key"),
    undefined,
  );
});

t.test("a recorded owner overrides a name's prefix, and an admin gets a notice", async (t) => {
  const fixture = new AdmissionFixture().admin(
    put(mounting(volume("shop_eu_data"))),
    put(mounting(volume("shop_cache"), { namespace: "shop_eu" })),
    down("shop"),
  );
  t.equal(fixture.commit(put(mounting(volume("shop_eu_data")))), "");
  t.match(fixture.commit(put(mounting(volume("shop_cache")))), /^forbidden/);
  const clashing = mounting(volume("shop_eu_data"), { namespace: "shop_eu" });
  t.match(foreignOwnerNotices([clashing], fixture.state).join(), /shop_eu_data belongs to another/);
});

t.test("the owner of unrecorded data is taken from the engines' volume labels", async (t) => {
  const fixture = new AdmissionFixture().admin(putSecret("shop_prod_key"));
  fixture.discover = async () => [
    volumeOwnership("shop_prod_data", "shop_prod"),
    volumeOwnership("shop_data", "shop"),
  ];
  t.equal(await fixture.request("exportVolume", { params: { volume: "shop_data" }, body: {} }), "");
  for (const [route, request] of [
    ["exportVolume", { params: { volume: "shop_prod_data" }, body: {} }],
    ["applyServices", { body: { services: [mounting(volume("shop_prod_data"))] } }],
    ["removeValue", { params: { kind: "secret", name: "shop_prod_key" } }],
  ] as const)
    t.match(await fixture.request(route, request), /^forbidden/, route);
});

t.test("the table of owners is bounded, and never drops what is in use", async (t) => {
  const fill = (length: number): Command => ({
    kind: "set_owners",
    owners: Array.from({ length }, (_, at) => ({
      kind: "host",
      name: `h${at}`,
      namespace: "shop",
    })),
  });
  t.match(
    new AdmissionFixture().admin(fill(maxOwnedPerNamespace)).commit(put(web())),
    /would own more than/,
  );
  const fixture = new AdmissionFixture().admin(put(site("blog")));
  fixture.admin(fill(maxOwners - (fixture.state.owners?.size ?? 0)), put(web()));
  t.equal(fixture.state.owners?.size, maxOwners);
  t.strictSame(
    [fixture.ownerOf("host a.example"), fixture.ownerOf("host h0")],
    ["blog", undefined],
  );
});

t.test("joining a network before its project is deployed does not take it", async (t) => {
  const attachments = [{ key: "a", name: "blog_default", isExternal: true as const }];
  const fixture = new AdmissionFixture().admin(
    put(web({}, { namespace: "edge", network: { attachments } })),
    put(site("blog")),
  );
  t.equal(fixture.ownerOf("network blog_default"), "blog");
});

t.test("only an image's name ends before its last colon", async (t) => {
  const repository = { kind: "repository", name: "sftp:files.example:shop" } as const;
  t.strictSame(normalizeResource(repository), repository);
  t.equal(normalizeResource({ kind: "image", name: "shop-web:1" }).name, "shop-web");
});

t.test("a one-off, a pod and a name that differs by task claim no name", async (t) => {
  const fixture = new AdmissionFixture().admin(
    put(web({ hostname: "web{{.Task.Slot}}" })),
    put(web({}, { name: "once", removedAtEnd: true })),
  );
  const pod = serviceSpec({ name: "pod", ...podsOf("pod") });
  const claims = [...ownersOf(fixture.state).values(), ...newClaims(fixture.state, [pod])];
  t.strictSame(claims.map(resourceKey), ["network shop_default", "dns shop_default/web"]);
});

t.test("below version 8, templates of any size are admitted, as in 0.3", async (t) => {
  const entries = Array.from({ length: 40 }, (_, i) => [`K${i}`, "{{.Service.Labels.a}}"]);
  const labels = { a: "x".repeat(500_000) };
  const command = put(web({ environment: Object.fromEntries(entries) }, { labels }));
  t.match(new AdmissionFixture().commit(command), /templates of this request exceeds/);
});
