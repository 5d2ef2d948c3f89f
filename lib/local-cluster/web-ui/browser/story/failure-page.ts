/** Shows the story of a failure of `ringlet sim --workload`, which its URL contains, on one time axis. */
import { type FailurePage, formatSeconds } from '../../../../sim/internal.ts';
import { byId, html, setText } from '../dom.ts';

export function openFailure(): void {
  const open = (): Promise<void> =>
    read(location.hash.slice(1))
      .then(show)
      .catch(() => {
        byId('failure').replaceChildren();
        setText(
          byId('summary'),
          'This link is incomplete. Copy all of it from the output of `ringlet sim --workload`.',
        );
      });
  addEventListener('hashchange', open);
  void open();
}

async function read(text: string): Promise<FailurePage> {
  const binary = atob(text.replaceAll('-', '+').replaceAll('_', '/'));
  const compressed = new Blob([Uint8Array.from(binary, (character) => character.charCodeAt(0))]);
  return new Response(
    compressed.stream().pipeThrough(new DecompressionStream('deflate-raw')),
  ).json();
}

function show({ title, story, command }: FailurePage): void {
  const { sections, observations, problem } = story;
  const lengthMs = Math.max(
    1,
    ...sections.flatMap(({ rows }) => rows.map(({ atMs, endMs = atMs }) => endMs)),
  );
  const tables = sections.flatMap(({ heading, rows, omittedCount }) => [
    html(
      'h2',
      {},
      `${heading}${rows.length === 0 ? ': none' : omittedCount > 0 ? ` (after ${omittedCount} earlier ones)` : ''}`,
    ),
    html(
      'table',
      {},
      ...rows.map(({ atMs, endMs = atMs, text }) => {
        const bar = html('div', { class: 'bar' });
        bar.style.marginLeft = `${(100 * Math.max(0, atMs)) / lengthMs}%`;
        bar.style.width = `${(100 * (endMs - Math.max(0, atMs))) / lengthMs}%`;
        return html(
          'tr',
          {},
          html('td', {}, formatSeconds(atMs)),
          html('td', {}, bar),
          html('td', {}, text),
        );
      }),
    ),
  ]);
  setText(byId('summary'), title);
  byId('failure').replaceChildren(
    html('p', { class: 'conclusion' }, problem),
    ...observations.map((text) => html('p', {}, text)),
    ...tables,
    html('h2', {}, 'Repeat it exactly'),
    html('code', {}, command),
  );
}
