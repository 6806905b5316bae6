// A route stays restricted until a change says that it is public.

import { listRestrictions } from "../../src/model/spec/network/restrictions.ts";
import { planRoutes } from "../../src/proxy/index.ts";
import { AlertHarness } from "../features/alerts/alert-harness.ts";
import { ingress, service } from "../features/alerts/routes.ts";
import { testParity } from "./table.ts";
import { toServices, type Workload } from "./workload.ts";

const everyone = "0.0.0.0/0";

const users = [`ann:{SHA}${"A".repeat(27)}=`];

type Route = {
  readonly allow?: string;
  readonly authUrl?: string;
  readonly hasPassword?: boolean;
  /** Publishes the route's container port as 9000. */
  readonly isPublished?: boolean;
  /** Adds an open route for `/api`. */
  readonly hasSibling?: boolean;
};

/** Submits the workload and its route. Returns the refusal or the warnings. */
async function submit(web: Workload, settings: Route, image = "web:1"): Promise<string> {
  const { allow, authUrl, hasPassword, isPublished, hasSibling } = settings;
  const { api, cluster } = web;
  if (web.kind === "Compose") {
    const route = { host: "web.test", port: 80, allow: allow && [allow], forward_auth: authUrl };
    const routes = [
      { ...route, ...(hasPassword && { basic_auth: users }) },
      ...(hasSibling ? ["web.test/api:80"] : []),
    ];
    const ports = isPublished ? ["9000:80"] : [];
    const specs = toServices({ image, service: { "x-ingress": routes, ports } });
    const command = { kind: "put_services", specs, nowMs: cluster.now } as const;
    const outcome = await api.deps.submit(command, { author: "local", signal: api.deps.signal });
    return "message" in outcome ? outcome.message : (outcome.warnings ?? []).join();
  }
  const annotations = {
    "nginx.ingress.kubernetes.io/whitelist-source-range": allow,
    "nginx.ingress.kubernetes.io/auth-url": authUrl,
    "nginx.ingress.kubernetes.io/auth-type": hasPassword ? "basic" : undefined,
    "nginx.ingress.kubernetes.io/auth-secret": hasPassword ? "users" : undefined,
    "skein.internal/public": allow === everyone ? "true" : undefined,
  };
  await web.submit({ image });
  const published = {
    type: "LoadBalancer",
    ports: [
      { name: "http", port: 80 },
      { name: "direct", port: 9000, targetPort: 80 },
    ],
  };
  await api.apply(service(isPublished ? published : {}));
  if (hasSibling) await api.apply({ ...ingress("web", 80, "/api"), metadata: { name: "api" } });
  const response = await api.tryApply({ ...ingress(), metadata: { name: "web", annotations } });
  return response.body.message ?? response.warnings;
}

const allow = "10.0.0.0/8";
const restoresRoutes = {
  reason: "its routes are a part of its spec, while an Ingress is an object of its own",
  doc: "docs/how-to/update-a-service.md#roll-back",
};

testParity([
  {
    situation: "a restriction that comes with a bad image applies at once",
    run: async (web) => {
      const planned = () => planRoutes(web.api.deps.facts()).hostRoutes[0]?.options?.allow;
      await submit(web, {});
      web.run();
      await submit(web, { allow }, "crashes:1");
      const atOnce = planned();
      web.run();
      // A Compose service has rolled back by itself.
      if (web.kind !== "Compose")
        web.cluster.submit({ kind: "roll_back_service", service: web.key, nowMs: web.cluster.now });
      web.run();
      return { atOnce, afterRollback: planned(), images: web.servingImages() };
    },
    expected: { atOnce: [allow], afterRollback: [allow], images: { "web:1": 1 } },
    differences: {
      Compose: {
        expected: { atOnce: [allow], afterRollback: undefined, images: { "web:1": 1 } },
        ...restoresRoutes,
      },
    },
  },
  {
    situation: "an older manifest cannot open a route until one has said that it is public",
    run: async (web) => {
      const isRefused = async (route: Route) =>
        (await submit(web, route)).includes("would open it");
      await submit(web, { allow });
      const older = await isRefused({});
      const kept = planRoutes(web.api.deps.facts()).hostRoutes[0]?.options?.allow;
      const confirmed = await isRefused({ allow: everyone });
      return { older, kept, confirmed, afterwards: await isRefused({}) };
    },
    expected: { older: true, kept: [allow], confirmed: false, afterwards: false },
  },
  {
    situation:
      "a password outlasts the rollback of a workload, and an older manifest cannot drop it",
    run: async (web) => {
      await submit(web, {});
      web.run();
      await submit(web, { hasPassword: true }, "web:2");
      web.run();
      web.cluster.submit({ kind: "roll_back_service", service: web.key, nowMs: web.cluster.now });
      web.run();
      const isOlderRefused = (await submit(web, {})).includes("would open it");
      const [route] = planRoutes(web.api.deps.facts()).hostRoutes;
      const kept = listRestrictions(route?.options);
      const isConfirmedRefused = (await submit(web, { allow: everyone })).includes("would open it");
      return { images: web.servingImages(), isOlderRefused, kept, isConfirmedRefused };
    },
    expected: {
      images: { "web:1": 1 },
      isOlderRefused: true,
      kept: ["basic_auth"],
      isConfirmedRefused: false,
    },
    differences: {
      Compose: {
        expected: {
          images: { "web:1": 1 },
          isOlderRefused: false,
          kept: [],
          isConfirmedRefused: false,
        },
        ...restoresRoutes,
      },
    },
  },
  ...Object.entries({ "an allow-list": { allow }, "a password": { hasPassword: true } }).map(
    ([name, restriction]) => ({
      situation: `a published port that bypasses ${name} is private, and a sibling route gets a warning`,
      run: async (web: Workload) => {
        const warnings = await submit(web, { ...restriction, isPublished: true, hasSibling: true });
        return {
          port: /Port 9000.* private networks, because it bypasses .* web.test/.test(warnings),
          isPrivate: planRoutes(web.api.deps.facts())
            .publishedPorts.find(({ port }) => port === 9000)
            ?.allow?.includes("192.168.0.0/16"),
          sibling: warnings.includes("web.test/api bypasses the restrictions of web.test/"),
        };
      },
      expected: { port: true, isPrivate: true, sibling: true },
    }),
  ),
  {
    situation: "a missing authenticator gets a warning and an alert",
    run: async (web) => {
      const warnings = await submit(web, { authUrl: "http://auth/verify" });
      web.run();
      const alert = new AlertHarness(web.cluster).record(40).at(-1);
      return { isWarned: warnings.includes("denies every request"), alert };
    },
    expected: { isWarned: true, alert: "no_backend" },
  },
]);
