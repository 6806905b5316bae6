import { idleFlood } from "./floods-clients.ts";

/** `floods-holder.ts plain|tls PORT`: holds idle connections until it or its parent is killed. */

process.once("disconnect", () => process.exit());
const [kind = "", port] = process.argv.slice(2);
await idleFlood(kind)(Number(port));
process.send?.("held");
