import { useLayoutEffect, useRef } from "preact/hooks";
import { clusterName, linkText, type Place, pollFigures, titleOf } from "../model/index.ts";
import { addressOf } from "./address.ts";
import { Overlays } from "./dialogs/overlays.tsx";
import { useCell, useLive, useWhileSeen } from "./hooks.ts";
import { onKey } from "./keyboard.ts";
import { noFigures, update, usePage } from "./page.ts";
import { Icon, Key, Link } from "./parts/bits.tsx";
import { View } from "./places/view.tsx";
import { ShellPanel } from "./shell-panel.tsx";

/**
 * The frame around every view. All is drawn anew for new figures and for what somebody chooses; on
 * a change of the cluster, only the parts that have named it by `useLive`.
 */
export function App() {
  const page = usePage();
  const { live } = page;
  const answer = () => titleOf(live, page.figures.get()).text;
  const { place, shell, said } = useCell(page.screen);
  useKeptCurrent();
  useLive(({ mirror }) => [mirror.cluster, live.condition, answer(), linkText(live).text]);
  const main = useRef<HTMLElement>(null);
  const address = addressOf(place);
  useLayoutEffect(() => {
    // A screen reader goes on from the new view.
    if (history.state === "inner") main.current?.focus({ preventScroll: true });
  }, [address]);
  const title = `${answer()} · ${clusterName(live.mirror)}`;
  useLayoutEffect(() => {
    document.title = title;
  }, [title]);
  return (
    <>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to the view
      </button>
      <Top place={place} />
      <main
        ref={main}
        tabIndex={-1}
        class={[live.condition, place.kind === "logs" && "filled", shell && "over-shell"]
          .filter(Boolean)
          .join(" ")}
      >
        <Banner />
        {live.mirror.cluster === undefined ? (
          <h1>{answer()}</h1>
        ) : (
          <View key={address} place={place} />
        )}
      </main>
      {shell && <ShellPanel key={`${shell.task.id} ${shell.container}`} shell={shell} />}
      <Overlays />
      <div role="status" class="said">
        {said && <p>{said}</p>}
        <span class="unseen">{answer()}</span>
      </div>
    </>
  );
}

/** The figures, the ages of things, and the keys. */
function useKeptCurrent(): void {
  const page = usePage();
  const { live, client, figures, seconds } = page;
  const { said } = page.screen.get();
  useWhileSeen(async ({ clock, signal }) => {
    for (;;) {
      seconds.set(seconds.get() + 1);
      await clock.sleep(1_000, { signal });
    }
  }, []);
  const wanted = figuresFor(page.screen.get().place);
  useWhileSeen(
    async (lasting) => {
      // Those of the view before may be thousands. Not while this one is being drawn.
      await lasting.clock.sleep(0, lasting);
      figures.set(noFigures);
      await pollFigures(
        (signal) => client.call("listFigures", { query: wanted, signal }),
        (index) => figures.set(index),
        lasting,
      );
    },
    [JSON.stringify(wanted), live.link.kind === "cut_off"],
  );
  useWhileSeen(
    ({ clock, signal }) => clock.sleep(6_000, { signal }).then(() => update(page, { said: "" })),
    [said],
  );
  useLayoutEffect(() => {
    const listener = (event: KeyboardEvent) => onKey(page, event);
    addEventListener("keydown", listener);
    return () => removeEventListener("keydown", listener);
  }, []);
}

/** Those of thousands of tasks are asked for only where they are shown. */
function figuresFor(place: Place) {
  if ("service" in place) {
    const [namespace, service] = place.service.split("/");
    return { of: "tasks,services", namespace, service };
  }
  if (place.kind === "machine") return { of: "tasks,nodes", node: place.name };
  return { of: place.kind === "tasks" ? "tasks" : "services,nodes" };
}

const tabs: readonly (readonly [string, Place, ...Place["kind"][]])[] = [
  ["Overview", { kind: "overview" }],
  ["Services", { kind: "services" }, "service", "task", "why", "history", "namespaces"],
  ["Tasks", { kind: "tasks" }],
  ["Machines", { kind: "machines" }, "machine", "doctor"],
  ["Events", { kind: "events" }],
  ["Logs", { kind: "logs", objects: [] }],
];

function Top({ place }: { readonly place: Place }) {
  const page = usePage();
  const { mirror, condition } = page.live;
  const link = linkText(page.live);
  const [{ length: needs, 0: worst }, waiting] = useLive(() => [
    mirror.attention.all,
    mirror.intents.all.length,
  ]);
  return (
    <header class="top">
      <Link to={{ kind: "overview" }} class="cluster">
        <Icon name="skein" />
        <span>{clusterName(mirror)}</span>
      </Link>
      <nav aria-label="Views">
        {tabs.map(([label, to, ...below]) => (
          <Link key={label} to={to} isCurrent={[to.kind, ...below].includes(place.kind)}>
            {label}
            {to.kind === "overview" && worst && (
              <span class={`count ${worst.severity}`}>{needs}</span>
            )}
          </Link>
        ))}
      </nav>
      {(waiting > 0 || place.kind === "waiting") && (
        <Link to={{ kind: "waiting" }} class="waiting" isCurrent={place.kind === "waiting"}>
          Waiting{waiting > 0 && <span class="count warning">{waiting}</span>}
        </Link>
      )}
      <button
        type="button"
        class="find"
        onClick={() => update(page, { overlay: { kind: "goTo" } })}
      >
        <Icon name="find" />
        <span>Go to…</span>
        <Key>:</Key>
      </button>
      <span class={`link ${link.tone} ${condition}`}>{link.text}</span>
      <details class="menu">
        <summary>{page.role}</summary>
        <div>
          <button type="button" onClick={() => update(page, { overlay: { kind: "keys" } })}>
            Keys <Key>?</Key>
          </button>
          <button type="button" onClick={page.signOut}>
            Sign out
          </button>
        </div>
      </details>
    </header>
  );
}

/** What has to be known before anything below is believed. */
function Banner() {
  const { live, screen } = usePage();
  const { link, mirror, condition } = live;
  useLive(() => [live.link.kind === "cut_off" && live.link.reason]);
  if (link.kind === "cut_off") {
    return (
      <div class="banner" role="alert">
        <Icon name="warning" />
        <details>
          <summary>
            <b>Cut off: {linkText(live).text}.</b> <u>Why</u>
          </summary>
          {link.reason}
        </details>
      </div>
    );
  }
  // There it is among what needs a person.
  const isTold = ["overview", "machines"].includes(screen.get().place.kind);
  if (condition !== "no_quorum" || isTold) return null;
  const { voters, votersAlive } = mirror.cluster?.quorum ?? {};
  return (
    <p class="banner">
      <Icon name="warning" />
      <span>
        <b>No quorum:</b> {votersAlive} of {voters} voters answer. Changes wait; what runs goes on.
      </span>
    </p>
  );
}
