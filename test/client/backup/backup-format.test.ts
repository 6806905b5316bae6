import t from "tap";
import { newestFormat, serializeBackup } from "../../../src/client/backup/backup-format.ts";
import { emptyBackup } from "./scripted-api.ts";

t.test("even an empty backup is written in the newest format", async (t) => {
  t.equal(JSON.parse(serializeBackup(emptyBackup)).skeinBackup, newestFormat);
});
