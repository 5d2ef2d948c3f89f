/**
 * The Requests panel. Two clients read and write one key, each with its own causal context. The
 * panel shows the key's replicas, the earlier requests, and a sequence diagram of one of them.
 */

import { messageOf } from '../../../../core/errors.ts';
import { REQUESTS_BUCKET } from '../../own-buckets.ts';
import {
  type ClientRequest,
  type ClientResponse,
  codeOfRequest,
  type FollowedRequest,
  type KeyReplica,
} from '../../requests/request-calls.ts';
import type { NodeView, ViewSource } from '../../view.ts';
import { html, setText } from '../dom.ts';
import { createExplanationView } from '../explanation-view.ts';
import { LatestRequest } from '../latest-request.ts';
import { colorOf } from '../ring/node-mark.ts';
import { createRequestList } from './request-list.ts';
import { createSequencePicture } from './sequence-picture.ts';

/** The poll interval for the replicas and for the trace of a request in flight. */
const POLL_MS = 400;
/**
 * The delay before the first poll of a trace. By then all replicas have usually acknowledged a
 * write.
 */
const FIRST_POLL_MS = 100;

/**
 * Creates the Requests panel.
 *
 * @param nodes Returns the current state of the nodes.
 * @param replicaCount Returns N.
 */
export function createRequestPanel(
  container: HTMLElement,
  source: ViewSource,
  nodes: () => readonly NodeView[],
  replicaCount: () => number,
): void {
  const key = html('input', { id: 'request-key', value: 'cart', autocomplete: 'off' });
  const code = html('code');
  const picture = createSequencePicture(nodes);
  const copies = createReplicaList(nodes);
  const history = createRequestList(picture.draw);
  const explanation = createExplanationView(source, () => ({
    store: { kind: 'bucket', name: REQUESTS_BUCKET },
    key: key.value,
  }));
  const replicasRequest = new LatestRequest();
  const refreshReplicas = (): Promise<boolean> =>
    replicasRequest.run(
      key.value === '' ? Promise.resolve([]) : source.call('copies', key.value),
      copies.update,
      ignoreConnectionError,
    );

  const follow = async (
    id: number,
    onSpans: (spans: FollowedRequest['spans']) => void,
  ): Promise<void> => {
    for (let pauseMs = FIRST_POLL_MS; ; pauseMs = POLL_MS) {
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
      const followed = await source.call('follow', id);
      if (followed === null) return;
      onSpans(followed.spans);
      if (followed.isOver) return;
    }
  };
  const createBox = (name: string, text: string) =>
    createClientBox({
      name,
      text,
      key: () => key.value,
      preview: (request: ClientRequest) => setText(code, codeOfRequest(request)),
      async send(request: ClientRequest) {
        const response = await source.call('request', request);
        const isOfShownKey = request.key === key.value;
        const onSpans = history.add(name, request, response, isOfShownKey);
        follow(response.id, onSpans).catch(ignoreConnectionError);
        if (isOfShownKey) explanation.refresh();
        return response;
      },
    });
  const boxes = [createBox('Client 1', 'tea'), createBox('Client 2', 'milk')];
  // Everything but the list of earlier requests belongs to the previous key.
  key.addEventListener('input', () => {
    for (const { forget } of boxes) forget();
    explanation.clear();
    history.deselect();
    replicasRequest.cancel();
    copies.update([]);
    setText(code, '');
  });
  container.append(
    html('div', { class: 'key' }, html('label', {}, 'Key', key), explanation.button, copies.list),
    html('div', { class: 'clients' }, ...boxes.map(({ box }) => box)),
    code,
    explanation.view,
    picture.figure,
    history.list,
  );
  // The replicas are polled because hinted handoff and anti-entropy change them in the background.
  const poll = async (): Promise<void> => {
    picture.update();
    for (const { update } of boxes) update(nodes(), replicaCount());
    if (!container.hidden && !document.hidden) await refreshReplicas();
    setTimeout(poll, POLL_MS);
  };
  poll();
}

/** Ignores an error, because the page header already reports an unreachable cluster. */
function ignoreConnectionError(): void {}

interface ClientBoxOptions {
  readonly name: string;
  /** The initial value in the client's input field. */
  readonly text: string;
  readonly key: () => string;
  /** Shows the code that is equivalent to a request. */
  readonly preview: (request: ClientRequest) => void;
  readonly send: (request: ClientRequest) => Promise<ClientResponse>;
}

/**
 * Creates one client of the Requests panel, with the values that it has seen and its Read and Write
 * buttons. Like an application, it passes the context of its last request to its next write.
 */
function createClientBox({ name, text, key, preview, send }: ClientBoxOptions) {
  /** The causal context that the client's last request returned. */
  let context: string | undefined;
  let cards: readonly HTMLElement[] = [];
  const latest = new LatestRequest();
  const known = html('ul', { class: 'known', 'aria-live': 'polite' });
  const value = html('input', {
    value: text,
    'aria-label': `Value for ${name} to write`,
    autocomplete: 'off',
  });
  const coordinator = html('select', { 'aria-label': `Coordinator node for ${name}` });
  let ids = '';
  const read = html('button', { type: 'button' }, 'Read');
  const write = html('button', {}, 'Write');
  const [r, w] = [createQuorumChoice('R', name), createQuorumChoice('W', name)];
  const form = html('form', {}, value, w.select, write);
  const box = html('section', { class: 'client', 'aria-label': name }, html('h2', {}, name));
  box.append(coordinator, r.select, read, known, form);

  const show = (...errors: string[]): void => {
    box.ariaBusy = 'false';
    known.replaceChildren(...cards, ...errors.map((text) => card(text, 'error')));
  };
  const ask = (request: ClientRequest): void => {
    // Only one request may be in flight, because two writes with the same context would become
    // siblings.
    if (latest.isPending) return;
    preview(request);
    box.ariaBusy = 'true';
    const onResponse = (response: ClientResponse): void => {
      if (response.error === null) {
        context = response.context ?? undefined;
        cards = cardsOf(request, response);
        show();
      } else show(response.error);
    };
    void latest.run(send(request), onResponse, (error) => show(messageOf(error)));
  };
  const through = () => (coordinator.value === '' ? {} : { coordinator: coordinator.value });
  const reading = (): ClientRequest => ({ type: 'read', key: key(), ...through(), ...r.chosen() });
  const writing = (): ClientRequest => ({
    type: 'write',
    key: key(),
    value: value.value,
    ...through(),
    ...w.chosen(),
    ...(context === undefined ? {} : { context }),
  });
  read.addEventListener('click', () => ask(reading()));
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    ask(writing());
  });
  for (const [button, request] of [
    [read, reading],
    [write, writing],
  ] as const) {
    button.addEventListener('pointerenter', () => preview(request()));
    button.addEventListener('focus', () => preview(request()));
  }
  return {
    box,
    /** Updates the choices of coordinators and quorums. */
    update(nodes: readonly NodeView[], replicaCount: number): void {
      for (const choice of [r, w]) choice.update(replicaCount);
      const next = nodes.map(({ id }) => id).join();
      if (next === ids) return;
      ids = next;
      const { value: chosen } = coordinator;
      const options = nodes.map(({ id }) => html('option', { value: id }, `via ${id}`));
      coordinator.replaceChildren(html('option', { value: '' }, 'via any node'), ...options);
      coordinator.value = nodes.some(({ id }) => id === chosen) ? chosen : '';
    },
    /** Resets the client as if it had never read the key. */
    forget(): void {
      latest.cancel();
      box.ariaBusy = 'false';
      context = undefined;
      cards = [];
      known.replaceChildren();
    },
  };
}

function createQuorumChoice(letter: 'R' | 'W', client: string) {
  const select = html(
    'select',
    { 'aria-label': `${letter} for ${client}` },
    html('option', { value: '' }, `default ${letter}`),
  );
  return {
    select,
    chosen: () => (select.value === '' ? {} : { quorum: Number(select.value) }),
    update(replicaCount: number): void {
      for (let size = select.length; size <= replicaCount; size++)
        select.append(html('option', { value: size }, `${letter}=${size}`));
    },
  };
}

function cardsOf(request: ClientRequest, { siblings, context }: ClientResponse): HTMLElement[] {
  if (request.type === 'read') {
    return siblings.length === 0 ? [card('no value', 'none')] : siblings.map((text) => card(text));
  }
  // A write returns no context if the key has siblings that this client has not read.
  const unread = html(
    'li',
    { class: 'unread', title: 'The key has siblings that this client has not read yet' },
    '?',
  );
  return [card(request.value), ...(context === null ? [unread] : [])];
}

function card(text: string, kind = 'sibling'): HTMLElement {
  return html('li', { class: kind, title: text }, text);
}

/**
 * Creates the list of the key's replica nodes and their values. A replica that is missing a write
 * is marked.
 */
function createReplicaList(nodes: () => readonly NodeView[]) {
  const list = html('ul', { class: 'copies', 'aria-label': 'Replicas' });
  let shown = '';
  return {
    list,
    update(copies: readonly KeyReplica[]): void {
      const ids = nodes().map(({ id }) => id);
      const next = JSON.stringify([copies, ids]);
      if (next === shown) return;
      shown = next;
      list.replaceChildren(...copies.map((copy) => createItem(copy, ids.indexOf(copy.node))));
    },
  };
}

function createItem(
  { node, state, values, version, isBehind }: KeyReplica,
  index: number,
): HTMLElement {
  const swatch = html('span', { class: `swatch ${colorOf(Math.max(0, index))}` }, node);
  const sign = html(
    'b',
    { title: 'This replica is missing a write that another replica has' },
    '≠',
  );
  const texts = values.map((text) => html('span', { class: 'text' }, text));
  const words = state === 'stored' ? texts : [state === 'missing' ? '–' : state];
  const held = html('span', { class: 'held', title: values.join('\n') }, ...words);
  return html(
    'li',
    { class: state, 'data-version': version },
    swatch,
    held,
    ...(isBehind ? [sign] : []),
  );
}
