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
 * The dashboard's root component. New metrics and UI state re-render everything; a cluster change
 * re-renders only the components that selected it with `useLive`.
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
    // Moves screen reader focus to the new screen.
    if (history.state === "inner") main.current?.focus({ preventScroll: true });
  }, [address]);
  const title = `${answer()} · ${clusterName(live.mirror)}`;
  useLayoutEffect(() => {
    document.title = title;
  }, [title]);
  return (
    <>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        Skip to content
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
      <div role="status" class="toast">
        {said && <p>{said}</p>}
        <span class="sr-only">{answer()}</span>
      </div>
    </>
  );
}

/** Polls metrics, ticks the clock for ages, and installs the keyboard handler. */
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
      // Drop the previous screen's metrics, which may be thousands, after this render.
      await lasting.clock.sleep(0, lasting);
      figures.set(noFigures);
      await pollFigures(
        (signal) => client.call("listFigures", { query: wanted, signal }),
        (index) => figures.set(index),
        lasting,
      );
    },
    [JSON.stringify(wanted), live.link.kind === "disconnected"],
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

/** Task metrics can be thousands of rows, so only screens that show them request them. */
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
  ["Nodes", { kind: "machines" }, "machine", "doctor"],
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
          Queued{waiting > 0 && <span class="count warning">{waiting}</span>}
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
            Shortcuts <Key>?</Key>
          </button>
          <button type="button" onClick={page.signOut}>
            Sign out
          </button>
        </div>
      </details>
    </header>
  );
}

/** Warns that the data below may be stale: the connection or the quorum is lost. */
function Banner() {
  const { live, screen } = usePage();
  const { link, mirror, condition } = live;
  useLive(() => [live.link.kind === "disconnected" && live.link.reason]);
  if (link.kind === "disconnected") {
    return (
      <div class="banner" role="alert">
        <Icon name="warning" />
        <details>
          <summary>
            <b>Disconnected: {linkText(live).text}.</b> <u>Why</u>
          </summary>
          {link.reason}
        </details>
      </div>
    );
  }
  // These screens already show it as an alert.
  const isTold = ["overview", "machines"].includes(screen.get().place.kind);
  if (condition !== "no_quorum" || isTold) return null;
  const { voters, votersAlive } = mirror.cluster?.quorum ?? {};
  return (
    <p class="banner">
      <Icon name="warning" />
      <span>
        <b>No quorum:</b> {votersAlive} of {voters} voters respond. Changes are blocked; containers
        keep running.
      </span>
    </p>
  );
}
