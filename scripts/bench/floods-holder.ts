import { floods } from "./floods-clients.ts";

/** `floods-holder.ts PORT`: holds the idle clients until it is killed, or its parent has gone. */

process.once("disconnect", () => process.exit());
await floods["idle"]?.(Number(process.argv[2]));
process.send?.("held");
