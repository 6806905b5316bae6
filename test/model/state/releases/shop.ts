import { assert, serviceKey } from "../../../../src/lib/index.ts";
import { isHalted } from "../../../../src/model/spec/service-queries.ts";
import type { CommandOf } from "../../../../src/model/state/apply-result.ts";
import { decodeState, encodeState } from "../../../../src/model/state/fsm/snapshot.ts";
import { pinValueVersions } from "../../../../src/model/state/index.ts";
import { planRollback } from "../../../../src/model/state/releases/plan-rollback.ts";
import { releasesOf } from "../../../../src/model/state/releases/release.ts";
import { parseValid } from "../../../compose/parse.ts";
import { FakeCluster } from "../../../scheduler/fake-cluster.ts";

/** Each service is its image, and may have more keys after a space. */
export type File = Readonly<Record<string, string>>;

export const keyOf = (name: string, namespace = "shop") => serviceKey(namespace, name);
export const route = (path = "/", more = "") =>
  `x-ingress: [{host: shop.test, path: ${path}, port: 80, ${more}}]`;
export const data = 'volumes: ["data:/data"]';

/** The tag `bad` fails, and `slow` never becomes ready. */
export class Shop extends FakeCluster {
  constructor(...files: readonly File[]) {
    super(["n1", "n2"], {
      behaviourOf: (image, task) => {
        if (image.endsWith(":bad")) return task.run === undefined ? "crashes" : "fails";
        if (image.endsWith(":slow")) return "hangs";
        return task.run === undefined && !image.startsWith("seed") ? "serves" : "completes";
      },
    });
    for (const file of files) this.up(file);
  }

  /** As `up --remove-orphans`. */
  toCommand(file: File, namespace = "shop"): CommandOf<"put_services"> {
    const lines = Object.entries(file).map(([name, text]) => {
      const [image, ...keys] = text.split(" ");
      return `  ${name}: {image: "${image}", ${keys.join(" ")}}`;
    });
    const rest = `volumes: {data: {}, saved: {x-backup: {to: /mnt/backups, secret: key}}}\nsecrets: {key: {file: ./key, name: shop_key}}`;
    const { services } = parseValid(`name: ${namespace}\nservices:\n${lines.join("\n")}\n${rest}`);
    const specs = services.map((spec) => pinValueVersions(this.state, spec));
    const remove = [...this.state.services]
      .filter(([, { spec }]) => spec.namespace === namespace)
      .filter(([, { spec }]) => !specs.some(({ name }) => name === spec.name))
      .map(([key]) => key);
    return { kind: "put_services", specs, remove, nowMs: this.now };
  }

  up(file: File, ms = 50_000): void {
    this.submit(this.toCommand(file));
    this.run(ms, undefined, 1_000);
    this.state = decodeState(encodeState(this.state)).state;
  }

  rollBack(to?: number): void {
    const plan = planRollback(this.state, { namespace: "shop", to, nowMs: this.now });
    assert(plan.kind === "ready" && plan.command !== undefined, JSON.stringify(plan));
    this.submit(plan.command);
    this.run(20_000, undefined, 1_000);
  }

  spec(name: string) {
    return this.state.services.get(keyOf(name))?.spec;
  }

  /** The specs of the services that run, or that hold an address. */
  get specs() {
    const all = [...this.state.services.values()].map(({ spec }) => spec);
    const present = all.filter((spec) => !isHalted(spec) || spec.ingress[0] || spec.ports[0]);
    return Object.fromEntries(present.map((spec) => [spec.name, spec]));
  }

  get release() {
    return releasesOf(this.state, "shop").at(-1);
  }

  get exceptions() {
    const members = this.release?.members.filter(({ exception }) => exception) ?? [];
    return members.map(({ name, exception }) => `${name}: ${exception}`);
  }

  taskIds(name: string) {
    return this.running(keyOf(name)).map(({ id }) => id);
  }

  countStarts(name: string): number {
    const created = this.commands.flatMap(({ create }) => create);
    return created.filter(({ service }) => service === keyOf(name)).length;
  }
}
