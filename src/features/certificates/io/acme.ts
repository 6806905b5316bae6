// Implements `Issuer` with the acme-client library.

import { isIP } from "node:net";
import type { Authorization, Client, Order } from "acme-client";
import { z } from "zod";
import { codeOf } from "../../../lib/index.ts";
import { CertificateError } from "../../../model/state/certificates/errors.ts";
import type { Settings } from "../../../node/settings.ts";
import {
  type AccountKeys,
  acmeChallengeTypes,
  type Issuer,
  type IssuingDeps,
  type OfferedChallenge,
  type OrderStatus,
} from "../types.ts";
import { type AccountSettings, openAccount } from "./acme-account.ts";
import { fetchDirectory } from "./acme-directory.ts";
import { callIssuer, ignoreRefused, orderRejectedError } from "./acme-requests.ts";
import { createCsr, formatCertificateId } from "./x509.ts";

type OpenedAccount = Awaited<ReturnType<typeof openAccount>>;
type AcmeChallenge = Authorization["challenges"][number];

/** Orders in quick succession share one lookup of the account, since issuers limit those too. */
const accountReuseMs = 10_000;
/** Only this many of the account's newest orders are searched. */
const maxOrdersSearched = 50;
const orderListSchema = z.object({ orders: z.array(z.string()).nullish() });

/** Returns a function that finds the ACME account by its key, or registers it. */
export function createAcmeConnector(
  settings: AccountSettings & Pick<Settings, "issuerProfile">,
): IssuingDeps["connect"] {
  // Serialized, because two concurrent first calls could create two accounts.
  let queue: Promise<unknown> = Promise.resolve();
  let recent: { id: string; untilMs: number; opened: OpenedAccount } | undefined;

  async function open(keys: AccountKeys, requiresBinding: boolean): Promise<OpenedAccount> {
    // During a key change, the valid key may differ from one call to the next.
    if (keys.nextKeyPem !== undefined)
      return await openAccount(keys, settings, { requiresBinding });
    const id = `${keys.directory} ${keys.accountKeyPem}`;
    if (recent?.id === id && performance.now() < recent.untilMs) return recent.opened;
    const opened = await openAccount(keys, settings, { requiresBinding });
    recent = { id, untilMs: performance.now() + accountReuseMs, opened };
    return opened;
  }

  return async ({ host, ...keys }, { signal }) => {
    const { issuerProfile: profile } = settings;
    const { renewalInfo, meta } = await fetchDirectory(keys.directory, signal);
    if (profile !== undefined) checkProfile(profile, Object.keys(meta?.profiles ?? {}));
    const before = queue;
    const opened = callIssuer(signal, async () => {
      await before;
      return await open(keys, meta?.externalAccountRequired === true);
    });
    queue = opened.catch(() => undefined);
    const { client, account } = await opened;
    const hasRenewalInfo = Boolean(renewalInfo);
    return createIssuer(client, { host, signal, profile, hasRenewalInfo, listUrl: account.orders });
  };
}

function checkProfile(profile: string, offered: readonly string[]): void {
  if (offered.includes(profile)) return;
  throw new CertificateError("setup", {
    cause: `The issuer has no profile "${profile}". It offers ${offered.join(", ") || "none"}`,
    remedy: "Correct or remove --issuer-profile in the node settings.",
  });
}

/** The casts are safe: the library reads only the URL of an order or challenge. */
function createIssuer(
  client: Client,
  options: {
    readonly host: string;
    readonly profile: string | undefined;
    readonly hasRenewalInfo: boolean;
    readonly listUrl: string | undefined;
    readonly signal: AbortSignal;
  },
): Issuer {
  const { host, profile, hasRenewalInfo, listUrl, signal } = options;
  const read = (url: string) => callIssuer(signal, () => client.getOrder({ url } as Order));
  /** Tolerates a step that the previous leader has just taken. The next poll returns the result. */
  const advance = async (step: () => Promise<unknown>, isTaken: () => Promise<boolean>) => {
    await callIssuer(signal, step).catch(async (error: unknown) => {
      if (codeOf(error) !== "refused" || !(await isTaken())) throw error;
    });
  };
  return {
    order: (replacedPem) =>
      callIssuer(signal, async () => {
        const identifiers = [{ type: isIP(host) ? "ip" : "dns", value: host }];
        const create = (fields: object) =>
          client.createOrder({ identifiers, ...(profile && { profile }), ...fields });
        const replaces = hasRenewalInfo && replacedPem && formatCertificateId(replacedPem);
        // The issuer refuses this if the certificate was replaced before, or is another account's.
        const replacement = replaces ? await create({ replaces }).catch(ignoreRefused) : undefined;
        return (replacement ?? (await create({}))).url;
      }),
    findOrder: async () => {
      // Let's Encrypt lists no orders, but returns the existing one for a duplicate.
      const list = listUrl ? await read(listUrl).catch(ignoreRefused) : undefined;
      const urls = orderListSchema.safeParse(list).data?.orders ?? [];
      for (const url of urls.slice(-maxOrdersSearched).reverse()) {
        const order = await read(url).catch(ignoreRefused);
        const isOpen = order?.status === "pending" || order?.status === "ready";
        if (isOpen && order.identifiers.every(({ value }) => value === host)) return url;
      }
      return undefined;
    },
    status: async (url) => {
      const order = await read(url);
      return await callIssuer(signal, () => fetchOrderStatus(client, order, host));
    },
    start: ({ url }) =>
      advance(
        () => client.completeChallenge({ url } as AcmeChallenge),
        async () => (await read(url)).status !== "pending",
      ),
    finalize: async (url, keyPem) => {
      const [order, request] = [await read(url), await createCsr(host, keyPem)];
      await advance(
        () => client.finalizeOrder(order, request),
        async () => (await read(url)).status !== "ready",
      );
    },
  };
}

async function fetchOrderStatus(client: Client, order: Order, host: string): Promise<OrderStatus> {
  const { status } = order;
  if (status === "valid") return { kind: status, chainPem: await client.getCertificate(order) };
  if (status === "ready" || status === "processing") return { kind: status };
  const offered = (await client.getAuthorizations(order)).flatMap(({ challenges }) => challenges);
  if (status !== "pending")
    throw orderRejectedError(offered.find(({ error }) => error)?.error ?? order.error);
  const challenges: OfferedChallenge[] = [];
  for (const each of offered.filter(({ type }) => acmeChallengeTypes.includes(type))) {
    const { type, url, token } = each;
    const answer = await client.getChallengeKeyAuthorization(each);
    challenges.push({ host, type, url, token, answer, isStarted: each.status !== "pending" });
  }
  return { kind: status, challenges };
}
