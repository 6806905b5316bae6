import { idle } from "./floods-clients.ts";

/** `floods-holder.ts plain|tls PORT`: holds the idle clients until it is killed, or its parent has gone. */

process.once("disconnect", () => process.exit());
const [kind = "", port] = process.argv.slice(2);
await idle(kind)(Number(port));
process.send?.("held");
