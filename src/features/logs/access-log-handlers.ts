// The API handler for `skein logs --access`.

import type { AccessLogItem } from "../../api/contract/observability/access-logs.ts";
import { ApiError } from "../../api/contract/problem.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { type ServiceKey, splitServiceKey } from "../../lib/index.ts";
import type { ClusterState } from "../../model/state/index.ts";
import { isInScope } from "../../model/state/namespace-scope.ts";
import { listAllRules, listFrontendKeys } from "../../model/state/routes/backends.ts";
import type { NodeContext } from "../../node/context.ts";
import type { AccessLogOptions } from "./access-log-reader.ts";
import { checkExists, logPermission, parseLogQuery, parseTargets } from "./log-handlers.ts";

type Deps = Pick<NodeContext, "state"> & {
  readonly readAccessLogs: (options: AccessLogOptions) => AsyncIterable<AccessLogItem>;
};

export const accessLogHandlers: Handlers<"accessLogs", Deps> = {
  accessLogs: {
    permission: logPermission,
    handle: ({ query, within, signal }, { state, readAccessLogs }) => {
      const targets = parseTargets(query.object);
      for (const { service, task } of targets) {
        checkExists(state.get(), { service, task });
        if (task !== undefined)
          throw new ApiError(
            "not_found",
            `A task has no access log. Name its service, ${service}.`,
          );
        if (selectNamed(state.get(), [service]).length === 0) throw notEnabled(` of ${service}`);
      }
      const named = targets.map(({ service }) => service);
      const namespaces = query.namespace === undefined ? within : [query.namespace];
      const selectServices = (now: ClusterState) =>
        named.length > 0
          ? selectNamed(now, named)
          : [...findLoggedBackends(now)].filter((key) =>
              isInScope(namespaces, splitServiceKey(key).namespace),
            );
      if (selectServices(state.get()).length === 0)
        throw notEnabled(namespaces ? ` in ${namespaces.join(", ")}` : "");
      return readAccessLogs({ ...parseLogQuery(query), selectServices, signal });
    },
  },
};

function selectNamed(state: ClusterState, services: readonly ServiceKey[]): ServiceKey[] {
  const keys = new Set(services.flatMap((key) => [key, ...listFrontendKeys(state, key)]));
  return [...keys.intersection(findLoggedBackends(state))];
}

const loggedBackends = new WeakMap<ClusterState, ReadonlySet<ServiceKey>>();

/** Finds the services and frontends that have a route with an access log. */
function findLoggedBackends(state: ClusterState): ReadonlySet<ServiceKey> {
  return loggedBackends.getOrInsertComputed(state, () => {
    const logged = listAllRules(state).filter(({ rule }) => rule.options?.logsAccess);
    return new Set(logged.map(({ key }) => key));
  });
}

function notEnabled(where: string): ApiError {
  return new ApiError(
    "not_found",
    `No route${where} has an access log. Set \`access_log: true\` in an x-ingress entry, or the annotation \`skein.internal/access-log: "true"\` on an Ingress or HTTPRoute.`,
  );
}
