import t from "tap";
import { describeUnconfirmed } from "../../../src/features/alerts/records.ts";
import { mask } from "../../../src/model/reasons/mask.ts";

t.test("an alert that is shown from its record points to the error that it lacks", async (t) => {
  const subject = { id: "1", reason: "crash_loop", object: "shop/web", namespace: "shop" };
  const rest = { tasks: 1, sinceMs: 0, remedy: "", actions: [], recordedAtMs: 0 };
  const causeOf = (cause: string) =>
    describeUnconfirmed([{ ...subject, ...rest, severity: "broken", cause }], [])[0]?.cause;
  const ending = "Recovery is not confirmed yet.";
  for (const quotation of [`: ${mask}`, `, after printing "${mask}"`])
    t.equal(
      causeOf(`It fails${quotation}.`),
      `It fails${quotation.replace(mask, "…")}. ${ending} For the error, see \`skein events\`.`,
    );
  t.equal(causeOf("It fails."), `It fails. ${ending}`);
});
