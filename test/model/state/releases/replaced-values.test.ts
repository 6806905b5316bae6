// The current version of a secret goes back with the release that replaced it.

import t from "tap";
import { findStoredValue, findValueVersion } from "../../../../src/model/state/index.ts";
import { data, type File, keyOf, route, Shop } from "./shop.ts";

const key = { kind: "secret", name: "shop_key" } as const;
const reader = (tag: string) => `web:${tag} secrets: [key]`;
const site = (tag: string) => `web:${tag} ${route("/", "certificate: key")}`;

class SecretShop extends Shop {
  set(version: number, { isStaged = false } = {}): void {
    const body = { kind: "sealed", key: "", box: `value ${version}` } as const;
    const staged = isStaged && ({ isStaged } as const);
    this.submit({ kind: "put_value", value: key, version, body, ...staged, nowMs: this.now });
  }

  /** As `up` with a file whose secret has new content. */
  upWith(version: number, file: File, ms = 50_000): void {
    this.set(version, { isStaged: true });
    const command = this.toCommand(file);
    const specs = JSON.parse(
      JSON.stringify(command.specs).replaceAll(/"version":\d+/g, `"version":${version}`),
    );
    this.submit({ ...command, specs, values: [{ ...key, version }] });
    this.run(ms, undefined, 1_000);
  }

  get current() {
    return findValueVersion(this.state, key)?.body && findStoredValue(this.state, key)?.current;
  }

  mounted(name: string, namespace = "shop") {
    const service = this.state.services.get(keyOf(name, namespace));
    return service?.spec.template.values?.[0]?.version;
  }
}

function start(file: File, otherFile?: File): SecretShop {
  const shop = new SecretShop();
  shop.set(1);
  if (otherFile) shop.submit(shop.toCommand(otherFile, "blog"));
  shop.up(file);
  return shop;
}

t.test("a failed release returns a shared secret, also in the other project", async (t) => {
  const shop = start({ web: reader("1") }, { web: reader("1") });
  shop.upWith(2, { web: reader("bad") }, 0);
  t.equal(shop.mounted("web", "blog"), 2);
  shop.run(50_000, undefined, 1_000);
  t.same([shop.current, shop.mounted("web"), shop.mounted("web", "blog")], [1, 1, 1]);
});

t.test("the failure of a project that only follows a shared secret leaves it", async (t) => {
  const shop = start({ web: reader("1") }, { web: reader("1") });
  shop.upWith(2, { web: reader("2") });
  t.equal(shop.state.releases?.get("blog")?.at(-1)?.values, undefined);
  t.same(shop.release?.values, [{ ...key, previous: 1, version: 2 }]);
});

t.test("releases that go back together return the secret from before the first", async (t) => {
  const shop = start({ web: site("1") });
  shop.upWith(2, { web: site("slow") }, 2_000);
  shop.upWith(3, { web: site("bad") });
  t.same([shop.release?.outcome, shop.current], ["rolled_back", 1]);
});

t.test("a new service that a failure stops refers to no later version", async (t) => {
  const shop = start({ web: reader("1") });
  shop.upWith(2, { web: reader("1"), api: reader("bad") });
  t.same([shop.current, shop.mounted("api"), shop.taskIds("api")], [1, 1, []]);
});

t.test("a secret stays if a database stays on the version that has it", async (t) => {
  const db = (tag: string) => `postgres:${tag} secrets: [key], ${data}`;
  const shop = start({ db: db("17.1"), web: "web:1" });
  shop.upWith(2, { db: db("17.2"), web: "web:bad depends_on: [db]" });
  t.same([shop.exceptions, shop.current, shop.mounted("db")], [["db: database"], 2, 2]);
});

t.test(
  "a rollback restores a certificate, also after its renewal, and can be undone",
  async (t) => {
    const shop = start({ web: site("1") });
    shop.upWith(2, { web: site("2") });
    shop.set(3);
    shop.rollBack();
    t.equal(shop.current, 1);
    shop.rollBack();
    t.equal(shop.current, 3);
  },
);

t.test("a rollback keeps a certificate that no later release has replaced", async (t) => {
  const shop = start({ web: site("1") });
  shop.up({ web: site("2") });
  shop.set(2);
  shop.rollBack();
  t.equal(shop.current, 2);
});

t.test("a rollback leaves other projects a secret that was rotated since", async (t) => {
  const shop = start({ web: reader("1") }, { web: reader("1") });
  shop.upWith(2, { web: reader("2") });
  shop.set(3);
  shop.run(50_000, undefined, 1_000);
  shop.rollBack(1);
  t.same([shop.current, shop.mounted("web"), shop.mounted("web", "blog")], [3, 1, 3]);
});

t.test("the secret of a backup goes back after a failure, but not with a rollback", async (t) => {
  const saved = (tag: string) => ({ web: `web:${tag} volumes: ["saved:/data"]` });
  const shop = start(saved("1"));
  shop.upWith(2, saved("bad"));
  t.equal(shop.current, 1);
  shop.upWith(3, saved("3"));
  shop.rollBack();
  t.same([shop.spec("web")?.template.image, shop.current], ["web:1", 3]);
});

t.test("a member that stays on the new version keeps its certificate", async (t) => {
  const paused = (tag: string) => `${site(tag)}, deploy: {update_config: {failure_action: pause}}`;
  const shop = start({ web: paused("1"), api: "api:1" });
  shop.upWith(2, { web: paused("2"), api: "api:bad" });
  t.same([shop.exceptions, shop.current], [["web: failure_action"], 2]);
});

t.test("only a rollback makes an earlier version current", async (t) => {
  const shop = start({ web: site("1") });
  shop.upWith(2, { web: site("2") });
  shop.submit({ ...shop.toCommand({ web: site("3") }), values: [{ ...key, version: 1 }] });
  t.equal(shop.current, 2);
});
