// API handlers that list and renew certificates, and replace the local CA or the ACME account key.

import { X509Certificate } from "node:crypto";
import { ApiError } from "../../../api/contract/index.ts";
import { rejectionError } from "../../../api/contract/problem.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import { anyDeployer, anyRequest, unfiltered } from "../../../api/server/rbac/checks.ts";
import { isOwnHost } from "../../../api/server/rbac/filters.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import type { Abortable } from "../../../lib/index.ts";
import { formatCertificateHint } from "../../../model/state/certificates/custom-certificate-hint.ts";
import {
  desiredCertificates,
  isCustom,
} from "../../../model/state/certificates/desired-certificates.ts";
import { withRenewalRequest } from "../../../model/state/certificates/schedule.ts";
import { certificateViews } from "../../../model/state/certificates/views.ts";
import {
  type ActorOrigin,
  type ClusterState,
  getStoredHost,
  type HttpsCommand,
} from "../../../model/state/index.ts";
import type { NodeContext, Submit } from "../../../node/context.ts";
import { ensureAuthority, type IssuingDeps, replaceAuthority } from "../index.ts";

type Deps = Pick<NodeContext, "state" | "clock" | "submit"> & { readonly issuing: IssuingDeps };

export const certificateHandlers: Handlers<"certificates", Deps> = {
  listCertificates: {
    permission: {
      role: "viewer",
      authorize: anyRequest,
      filter: (views, scope) => views.filter(({ host }) => isOwnHost(host, scope)),
    },
    handle: async (_, { state, clock }) => [...certificateViews(state.get(), clock.now()).values()],
  },
  renewCertificate: {
    permission: {
      role: "deploy",
      authorize: ({ body: { host } }, scope) => {
        if (!isOwnHost(host.toLowerCase(), scope)) throw scope.forbidden(`not for ${host}`);
      },
      filter: unfiltered,
    },
    audit: "raft-log",
    handle: async (request, { state, clock, submit }) => {
      const command = buildRenewalCommand(
        state.get(),
        request.body.host.toLowerCase(),
        clock.now(),
      );
      const { index } = await createHttpsSubmitter(request, submit)(command);
      return { index };
    },
  },
  localAuthority: {
    // Not for viewers: it creates the CA if there is none.
    permission: anyDeployer,
    audit: "raft-log",
    handle: async (request, { issuing, submit }) => {
      const deps = { ...issuing, submit: createHttpsSubmitter(request, submit) };
      return authorityView(await ensureAuthority(deps, request));
    },
  },
  rotateLocalAuthority: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { issuing, submit }) => {
      const deps = { ...issuing, submit: createHttpsSubmitter(request, submit) };
      return authorityView(await replaceAuthority(deps, request));
    },
  },
  rotateAccountKey: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { issuing, submit }) => {
      const deps = { ...issuing, submit: createHttpsSubmitter(request, submit) };
      const { rotateAccountKey } = await import("../rotate-account-key.ts");
      return await rotateAccountKey(deps, request);
    },
  },
};

function authorityView({ rootPem }: { readonly rootPem: string }) {
  return { rootPem, fingerprint: new X509Certificate(rootPem).fingerprint256 };
}

/**
 * Returns a function that submits on behalf of the API caller and throws a rejection as an API
 * error.
 */
export function createHttpsSubmitter(
  { author, from, signal }: Abortable & ActorOrigin,
  submit: Submit,
) {
  return async (command: HttpsCommand) => {
    const outcome = await submit(command, { author, from, signal });
    if (outcome.kind === "rejected") throw rejectionError(outcome);
    return outcome;
  };
}

function buildRenewalCommand(state: ClusterState, host: string, nowMs: number): HttpsCommand {
  const desired = desiredCertificates(state).get(host);
  if (desired === undefined) {
    throw new ApiError("not_found", `${host} is not served over HTTPS. See: skein certificate ls`);
  }
  if (isCustom(desired)) {
    const remedy = `To replace it, store ${formatCertificateHint(desired)}`;
    throw new ApiError("invalid", `Cannot renew ${host}: it uses a custom certificate. ${remedy}`);
  }
  const { version: seen, record } = getStoredHost(state, host);
  const { kind, source, cause, retryAtMs = 0 } = record.problem ?? {};
  if (kind === "limit" && source === desired.source && retryAtMs > nowMs) {
    throw new ApiError(
      "conflict",
      `${cause} Skein orders ${host} again automatically at ${formatIsoTime(retryAtMs)}.`,
    );
  }
  return {
    kind: "put_hosts",
    changes: [{ host, seen, record: withRenewalRequest(record) }],
  };
}
