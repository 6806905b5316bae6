import { bindHandlers } from "../../../api/server/handler.ts";
import { Cell } from "../../../lib/index.ts";
import { chosenIssuer, issuerWarnings } from "../../../model/state/certificates/issuer-choice.ts";
import { certificateWarnings } from "../../../model/state/certificates/views.ts";
import { httpsRules, rulesOf } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { KeyDesk } from "../../secrets/io/key-desk.ts";
import { type IssuingParts, startIssuing } from "../index.ts";
import { certificateBackupHandlers } from "./backup-handlers.ts";
import { certificateHandlers } from "./certificate-handlers.ts";
import { ChallengeBoard } from "./challenge-board.ts";
import { mint } from "./mint.ts";
import { proofsOf } from "./proofs.ts";
import { ServedKeys } from "./served-keys.ts";

/**
 * Starts TLS certificate management: the leader obtains certificates, and every node loads them
 * into its proxy.
 */
export function startCertificates(context: NodeContext, desk: KeyDesk) {
  const { network, raft, observations, isLeader, isReady, proxy, submit, resources } = context;
  const { self, settings, state, clock } = context;
  const logger = context.logger.child({ part: "certificates" });
  const servesHttps = settings.httpsPort !== undefined;
  const served = resources.use(
    new ServedKeys({ state, isReady, servesHttps, desk, proxy, clock, logger }),
  );
  const board = new ChallengeBoard({
    network,
    clock,
    others: () =>
      [...observations.get().members]
        .filter(([node, { status }]) => node !== self && status !== "failed" && status !== "left")
        .map(([node]) => node),
    voters: () => raft.status.get().voters,
    served,
    logger,
  });
  const issuing: IssuingParts = {
    state,
    isLeader,
    issuer: followIssuer(context),
    submit,
    seal: (name, text) => desk.seal(name, Buffer.from(text)),
    open: (name, envelope) => desk.openAsVoter(name, envelope).toString(),
    mint,
    connect: lazyConnector(settings.issuerEmail),
    ...proofsOf({ settings, logger }, board),
    clock,
    logger,
  };
  resources.use(startIssuing(issuing));
  return {
    handlers: {
      ...bindHandlers(certificateHandlers, { state, clock, submit, issuing }),
      ...bindHandlers(certificateBackupHandlers, { state, submit, issuing, desk }),
    },
    statusWarnings: () => [
      ...issuerWarnings({ state: state.get(), observations: observations.get() }),
      ...certificateWarnings(state.get(), clock.now()),
    ],
  };
}

/** Tracks the selected issuer. The cell is updated only while this node is the leader. */
function followIssuer({ store, observations, isLeader, resources }: NodeContext) {
  const issuer = new Cell("off");
  const look = () => {
    const state = store.state.get();
    if (!isLeader.get() || rulesOf(state) < httpsRules) return;
    issuer.set(chosenIssuer({ state, observations: observations.get() }));
  };
  for (const cell of [store.state, observations, isLeader]) resources.defer(cell.subscribe(look));
  look();
  return issuer;
}

/** Loads the ACME client on first use, since most daemons never order a certificate. */
function lazyConnector(email: string | undefined): IssuingParts["connect"] {
  let connect: IssuingParts["connect"] | undefined;
  return async (to, wanted) => {
    const { acmeConnector } = await import("./acme.ts");
    connect ??= acmeConnector(email);
    return await connect(to, wanted);
  };
}
