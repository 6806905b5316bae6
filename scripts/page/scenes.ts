import type { Attention } from "../../src/api/index.ts";
import type { Shop } from "./shop.ts";

/** Something that happens to the shop, and the views that show it. */
export type Scene = {
  readonly name: string;
  readonly begin?: (shop: Shop) => Promise<unknown>;
  /** By name: the address after `#/`, then the keys that are pressed there. */
  readonly views: Readonly<Record<string, string>>;
  /** Makes all well again. */
  readonly end?: (shop: Shop) => Promise<unknown>;
};

const about = (object: string) => (all: readonly Attention[]) =>
  all.some((each) => each.object === object);

const lists = { overview: "", services: "services", tasks: "tasks", events: "events" };

const viewsOf = (service: string, task: string) => ({
  service: `service/${service}`,
  why: `why/${service}`,
  task: `task/${service}?name=${task}`,
});

/** In the order in which they are played. */
export const scenes: readonly Scene[] = [
  { name: "empty", views: { overview: "" } },
  {
    name: "well",
    // Charts need a past.
    begin: (shop) => shop.trade(60),
    views: {
      ...lists,
      ...viewsOf("shop/web", "web.2"),
      ...{ machines: "machines", machine: "machine/n2", logs: "logs", doctor: "doctor" },
      namespaces: "namespaces",
      details: "service/shop/checkout d",
      drain: "machine/n3 r",
      "go-to": " : s h o p",
      keys: " ?",
    },
  },
  {
    name: "update",
    begin: async (shop) => {
      const environment = { DELAY_MS: "90", FAILS: "0.4", PAY_URL: "https://pay.example/v2" };
      const deploy = { update_config: { order: "start-first", monitor: "2s", delay: "1h" } };
      await shop.change("shop/checkout", { version: "2.4.0", environment, deploy }, "-d");
      await shop.trade(40);
    },
    views: {
      overview: "",
      logs: "logs/shop/checkout / 5 0 2",
      history: "history/shop/checkout",
      ...viewsOf("shop/checkout", "checkout.1"),
      rollback: "service/shop/checkout u",
    },
    end: (shop) => shop.change("shop/checkout", {}, "-d"),
  },
  {
    name: "no-place",
    begin: async (shop) => {
      await shop.change(
        "shop/search",
        { replicas: 7, deploy: { placement: { max_replicas_per_node: 1 } } },
        "-d",
      );
      await shop.untilAttention(about("service/shop/search"));
    },
    views: { overview: "", ...viewsOf("shop/search", "search.1"), scale: "why/shop/search = 5" },
    end: (shop) => shop.change("shop/search", {}, "-d"),
  },
  {
    name: "crash-loop",
    begin: async (shop) => {
      const deploy = { update_config: { order: "stop-first", failure_action: "continue" } };
      const environment = { NEEDS: "SMTP_URL" };
      await shop.change("shop/mailer", { version: "1.4.0", environment, deploy }, "-d");
      await shop.untilAttention(about("service/shop/mailer"));
    },
    views: { overview: "", ...viewsOf("shop/mailer", "mailer.1"), events: "events" },
    end: (shop) => shop.change("shop/mailer", {}, "-d"),
  },
  {
    name: "lost-machine",
    begin: async (shop) => {
      await shop.untilAttention((all) => !about("service/shop/mailer")(all));
      await shop.lose(4);
      await shop.untilAttention(about("node/n5"));
    },
    views: {
      machine: "machine/n5",
      machines: "machines",
      tasks: "tasks",
      remove: "machine/n5 Control+d",
      overview: "",
    },
  },
  {
    name: "no-quorum",
    begin: async (shop) => {
      await Promise.all([2, 3, 4].map((index) => shop.lose(index)));
      await shop.untilAttention(about("cluster"));
      await shop.nodes[0].skein("scale", "shop/web=8", "-d");
    },
    views: { waiting: "waiting", machines: "machines", service: "service/shop/web", overview: "" },
  },
  { name: "cut-off", begin: (shop) => shop.nodes[0].stop("SIGKILL"), views: { overview: "" } },
];
