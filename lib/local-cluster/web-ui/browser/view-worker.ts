/**
 * A shared worker that receives the stream of cluster views once and forwards it to all tabs.
 * Browsers allow only six connections per server, and a stream for each tab would exhaust them.
 */
import type { ClusterView } from '../view.ts';

/**
 * The needed subset of `SharedWorkerGlobalScope`, which the DOM type definitions do not include.
 */
const scope = globalThis as unknown as {
  onconnect: (event: { readonly ports: readonly [MessagePort] }) => void;
};
const tabs = new Set<MessagePort>();
let last: ClusterView | null = null;

const views = new EventSource('view');
views.onmessage = ({ data }) => {
  const view = JSON.parse(data) as ClusterView;
  // The server sends the activity log only when it changes, so the worker keeps it for tabs that
  // open later.
  last = { ...view, journal: view.journal ?? last?.journal ?? null };
  for (const tab of tabs) tab.postMessage(view);
};
// Tabs are told that the connection is lost. `EventSource` reconnects automatically.
views.onerror = () => {
  for (const tab of tabs) tab.postMessage(null);
};

scope.onconnect = ({ ports: [tab] }) => {
  tabs.add(tab);
  if (last !== null) tab.postMessage(last);
  // A tab posts a message only when it closes.
  tab.onmessage = () => tabs.delete(tab);
};
