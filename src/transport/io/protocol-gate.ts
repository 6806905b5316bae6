import type { IdentifyComponents } from "@libp2p/identify";
import type { Connection } from "@libp2p/interface";
import { admissionProtocols } from "./unauthenticated-peers.ts";

type Components = Pick<IdentifyComponents, "events" | "registrar">;

/**
 * A libp2p service that offers unauthenticated peers only the admission protocols. By default
 * libp2p reveals all protocols, its own and Node's version, and its listen addresses.
 */
export function createProtocolGate(
  isAdmitted: (peer: string) => boolean,
): (components: Components) => object {
  return ({ events, registrar }) => {
    // The event fires in the turn that creates the connection, before any stream opens.
    events.addEventListener("connection:open", ({ detail: connection }) => {
      const getProtocols = () => {
        const all = registrar.getProtocols();
        const isMember = isAdmitted(connection.remotePeer.toString());
        return isMember ? all : all.filter((protocol) => admissionProtocols.has(protocol));
      };
      overrideRegistrar(
        connection,
        Object.create(registrar, { getProtocols: { value: getProtocols } }),
      );
    });
    return {};
  };
}

/**
 * Patches a private field. `test/transport/unauthenticated-peers.test.ts` fails if it disappears.
 */
function overrideRegistrar(connection: Connection, registrar: Components["registrar"]): void {
  if (!("components" in connection) || typeof connection.components !== "object") return;
  connection.components = Object.create(connection.components, { registrar: { value: registrar } });
}
