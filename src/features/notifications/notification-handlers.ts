// API handlers for receivers and the heartbeat. No response or error contains a URL.

import { ApiError } from "../../api/contract/problem.ts";
import { commit } from "../../api/server/commit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { formatIsoTime } from "../../lib/format-time.ts";
import type { AutomationName } from "../../model/state/automation/automation.ts";
import {
  type DeliveryFailure,
  isFiring,
  type ReceiverSpec,
} from "../../model/state/automation/receiver.ts";
import { automationsOf, findAutomation } from "../../model/state/automation/records.ts";
import { type ClusterState, type Envelope, nodeName } from "../../model/state/index.ts";
import { validateNamespaceName } from "../../model/state/validate-names.ts";
import type { NodeContext } from "../../node/context.ts";
import { describeRpcFailure, type UnaryClient } from "../../transport/rpc.ts";
import type { Receiver } from "./deps.ts";

type Deps = Pick<NodeContext, "self" | "state" | "raft" | "submit"> & {
  readonly seal: (record: AutomationName, values: Record<string, string | undefined>) => Envelope;
  readonly sendTest: UnaryClient<string, string | null>;
};

/** Each has its own outbox in the replicated state. */
export const maxReceivers = 32;
const routingKeyLength = 32;
const heartbeatName = { kind: "heartbeat", name: "cluster" } as const;

export const notificationHandlers: Handlers<"notifications", Deps> = {
  getNotifications: {
    permission: { role: "admin" },
    handle: async (_, { state }) => {
      const [heartbeat] = automationsOf(state.get(), "heartbeat");
      return {
        receivers: automationsOf(state.get(), "receiver").map(toReceiverView),
        heartbeat: heartbeat
          ? {
              ...heartbeat.spec,
              isPaused: state.get().clusterBackup?.isPaused === true,
              failure: toFailureView(heartbeat.status?.failure),
            }
          : null,
      };
    },
  },
  putReceiver: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { state, submit, seal }) => {
      const { spec, ...credentials } = request.body;
      const { name } = request.params;
      checkReceiver(spec, credentials);
      const isNew = findAutomation(state.get(), "receiver", name) === undefined;
      if (isNew && automationsOf(state.get(), "receiver").length >= maxReceivers) {
        const message = `Cannot add the receiver ${name}: the limit is ${maxReceivers}. Remove one first.`;
        throw new ApiError("conflict", message);
      }
      const key = { kind: "receiver", name } as const;
      const record = { ...key, spec, credentials: seal(key, credentials) };
      return { isNew, index: await commit(submit, { kind: "put_automation", record }, request) };
    },
  },
  removeReceiver: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { submit }) => {
      const record = { kind: "receiver", name: request.params.name } as const;
      return { index: await commit(submit, { kind: "remove_automation", record }, request) };
    },
  },
  testReceiver: {
    permission: { role: "admin" },
    audit: "none",
    handle: async ({ params, signal }, { self, state, raft, sendTest }) => {
      const { name } = getReceiver(state.get(), params.name);
      const sender = raft.status.get().leader ?? self;
      const node = nodeName(state.get(), sender);
      const error = await sendTest(sender, name, { signal }).catch((cause: unknown) => {
        throw new ApiError("unreachable", describeRpcFailure(cause, `The leader ${node}`));
      });
      return { name, node, error };
    },
  },
  putHeartbeat: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { submit, seal }) => {
      const { url, ...spec } = request.body;
      parseUrl(url, "http");
      const credentials = seal(heartbeatName, { url });
      const record = { ...heartbeatName, spec, status: {}, credentials };
      return { index: await commit(submit, { kind: "put_automation", record }, request) };
    },
  },
  removeHeartbeat: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { state, submit }) => {
      if (automationsOf(state.get(), "heartbeat").length === 0) return { index: state.get().index };
      const command = { kind: "remove_automation", record: heartbeatName } as const;
      return { index: await commit(submit, command, request) };
    },
  },
};

export function getReceiver(state: ClusterState, name: string): Receiver {
  const receiver = findAutomation(state, "receiver", name);
  if (receiver) return receiver;
  throw new ApiError("not_found", `The receiver ${name} does not exist. See: skein notify ls`);
}

function checkReceiver(
  spec: ReceiverSpec,
  credentials: { readonly url: string; readonly token?: string | undefined },
): void {
  const url = parseUrl(credentials.url, spec.format === "mail" ? "smtp" : "http");
  const [problem] = spec.namespaces?.flatMap((each) => validateNamespaceName(each) ?? []) ?? [];
  if (problem) refuse(problem);
  if (spec.format === "ntfy" && url.pathname === "/")
    refuse("The URL has no topic. Write it like https://ntfy.example.com/TOPIC");
  if (spec.format === "apprise" && !/\/notify(?:\/|$)/.test(url.pathname))
    refuse("The URL is not one of Apprise's API. Write it like https://HOST/notify/KEY");
  if (spec.format === "pagerduty") checkPagerDuty(url, credentials.token);
  if (spec.format !== "mail") return;
  if (credentials.token) refuse("A mail server takes no bearer token. Use a user and password.");
  if (url.pathname.length > 1 || url.search || url.hash)
    refuse("A mail server's URL ends with its host or port. Percent-encode a password in it.");
  if (spec.isPlaintext && url.protocol === "smtps:")
    refuse("smtps:// always uses TLS. Use smtp:// for a server without it.");
}

function checkPagerDuty({ pathname }: URL, routingKey = ""): void {
  // PagerDuty's other endpoints also respond with 202, but open no incident from these events.
  if (!pathname.endsWith("/v2/enqueue"))
    refuse("The URL is not that of PagerDuty's Events API v2, which ends with /v2/enqueue");
  if (routingKey.length !== routingKeyLength)
    refuse(
      `PagerDuty needs the integration key, which has ${routingKeyLength} characters. Give it with --bearer-file FILE`,
    );
}

function parseUrl(text: string, scheme: "http" | "smtp"): URL {
  const url = /\s/.test(text) ? null : URL.parse(text);
  if (!url?.hostname || ![`${scheme}:`, `${scheme}s:`].includes(url.protocol))
    refuse(`The URL is not valid. Give one that begins with ${scheme}:// or ${scheme}s://`);
  try {
    decodeURIComponent(`${url.username}:${url.password}`);
  } catch {
    refuse("The user or password in the URL has a stray %. Write it as %25.");
  }
  return url;
}

function refuse(message: string): never {
  throw new ApiError("invalid", message);
}

function toReceiverView({ name, spec, status }: Receiver) {
  const { outbox = [], failure } = status ?? {};
  return {
    name,
    format: spec.format,
    to: spec.format === "mail" ? spec.to : [],
    severity: spec.severity,
    namespaces: spec.namespaces ?? null,
    firing: outbox.filter(isFiring).length,
    pending: outbox.filter(({ isSent, endedMs }) => !isSent || endedMs !== undefined).length,
    failure: toFailureView(failure),
  };
}

function toFailureView(failure: DeliveryFailure | undefined) {
  return failure ? { since: formatIsoTime(failure.sinceMs), error: failure.error } : null;
}
