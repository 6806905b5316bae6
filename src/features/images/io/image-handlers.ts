// API handlers that list, prune, upload and distribute images.

import { ApiError } from "../../../api/contract/index.ts";
import type { RouteResponse } from "../../../api/contract/routes.ts";
import { auditEntry } from "../../../api/server/audit.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import { anyRequest, checkQueryNamespace, unfiltered } from "../../../api/server/rbac/checks.ts";
import { checkOwnership } from "../../../api/server/rbac/deployable.ts";
import { filterServiceKeys } from "../../../api/server/rbac/filters.ts";
import type { Scope } from "../../../api/server/rbac/scope.ts";
import { type Abortable, codeOf } from "../../../lib/index.ts";
import { runsOn } from "../../../model/spec/images/platform.ts";
import { isPinned, pinnedByContent, withoutPin } from "../../../model/spec/index.ts";
import { normalize } from "../../../model/state/admission/resource-uses.ts";
import { imagesOf } from "../../../model/state/index.ts";
import { imageUses } from "../image-uses.ts";
import type { ImageParts } from "./image-parts.ts";
import type { Machine } from "./image-peers.ts";

const listMs = 15_000;
const notListed = "The node is down, so its images are not listed.";
const pruneMs = 600_000;
const pushMs = 6 * 3_600_000;
/** The delay before each retry of a node whose connection broke. */
const retriesMs = [1_000, 2_000, 4_000, 8_000, 16_000, 30_000];

export const imageHandlers: Handlers<"images", ImageParts> = {
  listImages: {
    permission: { role: "viewer", authorize: anyRequest, filter: filterImages },
    handle: async ({ signal }, { peers, state }) => {
      const { copies, failures } = await copiesOf(peers, "list", { signal, withinMs: listMs });
      const uses = imageUses(state.get());
      const byImage = Map.groupBy(copies, ({ image }) => image);
      const images = [...new Set([...uses.keys(), ...byImage.keys()])].sort().map((image) => ({
        image,
        ...(uses.get(image) ?? { services: [], rollbacks: [] }),
        copies: (byImage.get(image) ?? []).map(({ image: _image, ...copy }) => copy),
      }));
      const away = peers.away().map((node) => ({ node, message: notListed }));
      return { images, failures: [...failures, ...away] };
    },
  },
  pruneImages: {
    permission: { role: "admin" },
    audit: ({ body }, { removed }) =>
      !body.dryRun &&
      auditEntry(
        "prune",
        { kind: "image", name: "*" },
        ...removed.map((copy) => `${copy.image} on ${copy.node}`),
      ),
    handle: async ({ body, signal }, { catchUp, peers }) => {
      await catchUp({ signal });
      const { copies, failures } = await copiesOf(peers, body.dryRun ? "unused" : "prune", {
        signal,
        withinMs: pruneMs,
      });
      return { removed: copies, failures };
    },
  },
  imageTransfers: {
    permission: {
      role: "viewer",
      authorize: checkQueryNamespace,
      filter: (transfers, scope) =>
        transfers.filter(
          ({ image }) =>
            scope.isWholeCluster ||
            scope.ownSpecs.some(({ template }) => imagesOf(template).has(image)),
        ),
    },
    handle: async ({ query, signal }, deps) => await transfersOf(deps, query.namespace, { signal }),
  },
  isImageServed: {
    permission: { role: "deploy", authorize: checkQueryNamespace, filter: unfiltered },
    handle: async ({ query: { image, namespace }, signal }, { registries }) => ({
      isServed: (await registries.pin(image, { namespace, isFresh: true, signal })) !== undefined,
    }),
  },
  offerImage: {
    permission: { role: "deploy", authorize: checkOwnImage, filter: unfiltered },
    audit: "none",
    handle: async ({ body: { image, platform, isBuilt }, signal }, { peers, own }) => {
      const notices = checkPlatform(peers.machines(), { image, platform });
      if (await own.keep(image, { isBuilt, signal })) return { isThere: true, notices };
      const [holder] = (await peers.holders(image, { signal })).holders;
      const isThere =
        holder !== undefined &&
        (await peers.ask(holder.machine, { kind: "keep", image }, { signal }));
      return { isThere, notices };
    },
  },
  loadImage: {
    permission: { role: "deploy", authorize: checkOwnImage, filter: unfiltered },
    audit: ({ body }, { missing }) =>
      missing.length === 0 && auditEntry("load", { kind: "image", name: body.image }),
    handle: async ({ body: { image, parcel }, signal }, { own }) => {
      const fitted = await own.fit(parcel, { signal });
      if (fitted.missing.length === 0) await own.load(image, fitted, { signal });
      return { missing: [...fitted.missing] };
    },
  },
  pushImage: {
    // It moves a tag, and tags are shared by all namespaces.
    permission: { role: "admin" },
    audit: ({ body }, { nodes }) =>
      auditEntry(
        "push",
        { kind: "image", name: body.image },
        ...nodes.map(({ node }) => `to ${node}`),
      ),
    handle: async ({ body, signal }, deps) => await push(deps, body, { signal }),
  },
};

function checkOwnImage({ body }: { readonly body: { readonly image: string } }, scope: Scope) {
  const image = normalize({ kind: "image", name: body.image });
  if (!scope.mayUse(image)) checkOwnership(scope, image);
}

async function copiesOf(
  peers: ImageParts["peers"],
  kind: "list" | "unused" | "prune",
  options: Abortable & { readonly withinMs: number },
) {
  const { results, failures } = await peers.each(
    peers.machines(),
    (machine, wanted) => peers.ask(machine, { kind }, wanted),
    options,
  );
  return { copies: results.flat(), failures };
}

function filterImages(
  view: RouteResponse<"listImages">,
  scope: Scope,
): RouteResponse<"listImages"> {
  const rows = view.images.map((row) => ({
    ...row,
    services: filterServiceKeys(row.services, scope),
    rollbacks: filterServiceKeys(row.rollbacks, scope),
  }));
  const isUsed = (row: (typeof rows)[number]) => row.services.length + row.rollbacks.length > 0;
  return { ...view, images: scope.isWholeCluster ? rows : rows.filter(isUsed) };
}

/** Warns if some nodes cannot run the image. @throws ApiError if none can. */
function checkPlatform(
  machines: readonly Machine[],
  { image, platform }: { readonly image: string; readonly platform: string },
): string[] {
  const unfit = machines.filter((machine) => !runsOn(platform, machine.platform));
  const [first] = unfit;
  if (first === undefined) return [];
  const what = `The image ${withoutPin(image)} is for ${platform}`;
  if (unfit.length < machines.length) {
    return [
      `${what}, but ${first.name} is ${first.platform}. To keep its service off such nodes, set \`platform: ${platform}\`.`,
    ];
  }
  throw new ApiError(
    "conflict",
    `${what}, but no node has that platform. Build it with \`platform: ${first.platform}\`.`,
  );
}

/** An unresponsive node must not delay the progress reports of the others. */
const transfersMs = 1_500;

async function transfersOf(
  { state, peers }: ImageParts,
  namespace: string | undefined,
  { signal }: Abortable,
) {
  const isMeant = (service: string) => service.startsWith(`${namespace}/`);
  const nodes = new Set(
    state
      .get()
      .tasks.values()
      .filter(({ service }) => isMeant(service))
      .map(({ nodeId }) => nodeId),
  );
  const { results } = await peers.each(
    peers.machines().filter(({ id }) => namespace === undefined || nodes.has(id)),
    (machine, wanted) => peers.ask(machine, { kind: "transfers" }, wanted),
    { signal, withinMs: transfersMs },
  );
  const transfers = results.flat();
  if (namespace === undefined || transfers.length === 0) return transfers;
  const uses = imageUses(state.get());
  return transfers.filter(({ image }) => uses.get(image)?.services.some(isMeant));
}

async function push(
  { own, peers, clock }: ImageParts,
  asked: { readonly image: string; readonly nodes: readonly string[] },
  { signal }: Abortable,
) {
  const machines = peers.machines();
  const named = [...new Set(asked.nodes)].map((node) => {
    const machine = machines.find(({ id, name }) => name === node || id === node);
    if (machine !== undefined) return machine;
    throw new ApiError(
      "not_found",
      `Node "${node}" does not exist, is down or has no container engine. See: skein node ls`,
    );
  });
  const copy =
    (await own.find(asked.image, { signal })) ??
    (await peers.holders(asked.image, { signal })).holders[0];
  if (copy === undefined) {
    throw new ApiError(
      "not_found",
      `No reachable node has the image ${asked.image}. Build or pull it first.`,
    );
  }
  const image = isPinned(asked.image)
    ? asked.image
    : pinnedByContent(asked.image, copy.fingerprint);
  checkPlatform(machines, { image, platform: copy.platform });
  const handOver = async (machine: Machine, wanted: Abortable) => {
    for (let tries = 0; ; tries += 1) {
      try {
        return {
          node: machine.name,
          bytes: await peers.ask(machine, { kind: "take", image }, wanted),
        };
      } catch (error) {
        const pauseMs = retriesMs[tries];
        // A node that has just restarted may fail because it has not discovered its peers yet.
        if (pauseMs === undefined || (tries === 0 && codeOf(error) !== "unreachable")) throw error;
        await clock.sleep(pauseMs, wanted);
      }
    }
  };
  const targets =
    named.length > 0 ? named : machines.filter(({ platform }) => runsOn(copy.platform, platform));
  const { results, failures } = await peers.each(targets, handOver, { signal, withinMs: pushMs });
  return { image, nodes: results, failures };
}
