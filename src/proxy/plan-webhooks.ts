// Routes the webhooks of Git sources to this node's daemon.

import { taskId } from "../lib/index.ts";
import { listAllRules } from "../model/state/routes/backends.ts";
import {
  filterRulesOfHost,
  listWebhookRules,
  webhookBackend,
} from "../model/state/routes/webhook-rules.ts";
import { hasNoTls } from "./plan-https.ts";
import type { RoutingInputs, ServicePlan } from "./plan-routes.ts";
import type { Endpoint } from "./route-table.ts";

/** Like `planOwner`. It never redirects to HTTPS, since Git hosts do not follow redirects. */
export function planWebhooks(inputs: RoutingInputs): ServicePlan | undefined {
  const rules = listWebhookRules(inputs.state);
  if (rules.length === 0) return undefined;
  const backend = { service: webhookBackend, endpoints: listEndpoints(inputs) };
  const others = listTlsUses(inputs);
  const hostRoutes = rules.map(({ host, path }) => {
    // An application on the same host may terminate TLS itself, and must keep doing so.
    const sharing = filterRulesOfHost(others, host);
    const leavesTls = sharing.length > 0 && sharing.every((rule) => rule.hasNoTls);
    return { host, path, isExact: true, backend, ...(leavesTls && { hasNoTls: true }) };
  });
  return { key: webhookBackend, ports: [], hostRoutes, discovery: undefined };
}

function listEndpoints({ webhookPort: port }: RoutingInputs): readonly Endpoint[] {
  if (port === undefined) return [];
  return [
    { taskId: taskId("daemon"), target: port, via: { kind: "local", address: "127.0.0.1", port } },
  ];
}

function listTlsUses({ state, httpsPort }: RoutingInputs) {
  return listAllRules(state)
    .filter(({ key }) => key !== webhookBackend)
    .map((route) => ({ host: route.rule.host, hasNoTls: hasNoTls(state, route, httpsPort) }))
    .toArray();
}
