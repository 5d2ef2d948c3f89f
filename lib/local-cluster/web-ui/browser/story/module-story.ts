/** Shows the story of a failure of `ringlet sim`. A browser cannot run the module, so the URL contains the story. */
import { messageOf } from '../../../../core/errors.ts';
import {
  type FailurePage,
  formatSeconds,
  headingOf,
  type StoryRow,
} from '../../../../simulator/internal.ts';
import { byId, html, setText } from '../dom.ts';
import { createLanes } from './lanes.ts';

const PREFIX = '#story=';

/** Shows the story that the URL holds, now and whenever the URL changes. */
export function openStory(): void {
  const open = async (): Promise<void> => {
    const { hash } = location;
    byId('failure').replaceChildren();
    try {
      if (!hash.startsWith(PREFIX))
        throw new Error('This page shows a failure. Open the link that `ringlet sim` has printed.');
      const failure = await readFailure(hash.slice(PREFIX.length));
      if (location.hash === hash) showFailure(failure);
    } catch (error) {
      if (location.hash === hash) setText(byId('summary'), messageOf(error));
    }
  };
  addEventListener('hashchange', open);
  void open();
}

async function readFailure(text: string): Promise<FailurePage> {
  try {
    const binary = atob(text.replaceAll('-', '+').replaceAll('_', '/'));
    const compressed = new Blob([Uint8Array.from(binary, (character) => character.charCodeAt(0))]);
    return await new Response(
      compressed.stream().pipeThrough(new DecompressionStream('deflate-raw')),
    ).json();
  } catch (cause) {
    throw new Error('This link is incomplete. Copy all of it from the output of `ringlet sim`.', {
      cause,
    });
  }
}

function showFailure({ title, story, command }: FailurePage): void {
  const { sections, observations, problem, notes = [] } = story;
  const selected = html('p', { id: 'selected-call', class: 'quiet', role: 'status' });
  const tableRows = new Map<StoryRow, HTMLElement>();
  const select = (row: StoryRow): void => {
    for (const [one, element] of [...tableRows, ...bars])
      element.ariaCurrent = one.text === row.text && one.atMs === row.atMs ? 'true' : null;
    setText(selected, `${formatSeconds(row.atMs)}  ${row.text}`);
  };
  const { element: lanes, bars } = createLanes(story, select);
  const tableRowOf = (row: StoryRow): HTMLElement => {
    const cells = [formatSeconds(row.atMs), row.text].map((text) => html('td', {}, text));
    const element = html('tr', row.isFolded ? { class: 'minor' } : {}, ...cells);
    element.addEventListener('click', () => select(row));
    tableRows.set(row, element);
    return element;
  };
  setText(selected, 'Select a call to see its text.');
  setText(byId('summary'), title);
  byId('failure').replaceChildren(
    html('p', { class: 'conclusion' }, problem),
    ...observations.map((text) => html('p', {}, text)),
    ...notes.map((text) => html('p', { class: 'quiet' }, text)),
    lanes,
    selected,
    ...sections.flatMap((section) => [
      html('h2', {}, headingOf(section)),
      html('table', {}, ...section.rows.map(tableRowOf)),
    ]),
    html('h2', {}, 'Repeat it exactly'),
    html('code', {}, command),
  );
}
