import type { IdentifyComponents } from "@libp2p/identify";
import type { Connection } from "@libp2p/interface";
import { admittingProtocols } from "./strangers.ts";

type Components = Pick<IdentifyComponents, "events" | "registrar">;

/**
 * A service that offers strangers nothing but what could admit them. Left alone, the library tells
 * everybody all protocols, its version and Node's, and where it listens.
 */
export function hidingProtocols(
  isAdmitted: (peer: string) => boolean,
): (components: Components) => object {
  return ({ events, registrar }) => {
    // Told of in the turn in which the connection is made: before any stream is.
    events.addEventListener("connection:open", ({ detail: connection }) => {
      const getProtocols = () => {
        const all = registrar.getProtocols();
        const isMember = isAdmitted(connection.remotePeer.toString());
        return isMember ? all : all.filter((protocol) => admittingProtocols.has(protocol));
      };
      offer(connection, Object.create(registrar, { getProtocols: { value: getProtocols } }));
    });
    return {};
  };
}

/** The field is not public: `test/transport/strangers.test.ts` would miss it. */
function offer(connection: Connection, registrar: Components["registrar"]): void {
  if (!("components" in connection) || typeof connection.components !== "object") return;
  connection.components = Object.create(connection.components, { registrar: { value: registrar } });
}
