/**
 * The Jobs panel, which shows the cluster's job queues, their counts by state, and the jobs in the
 * selected state.
 *
 * Invariant: the panel polls only while it is visible, with one request in flight. The poll
 * interval grows with the response time.
 */
import { messageOf } from '../../../../core/errors.ts';
import type { JobState } from '../../../../jobs/job.ts';
import {
  changesOf,
  describeOptions,
  describeTime,
  formatSpan,
  type JobChange,
  type JobSummary,
  pastOf,
} from '../../../../jobs/job-text.ts';
import {
  type ChangeRequest,
  codeOfChange,
  LISTED_COUNT_MAX,
  type QueueRequest,
  type QueueView,
} from '../../jobs/job-view.ts';
import type { ViewSource } from '../../view.ts';
import { createButton, html, setAttribute, setChildren, setText } from '../dom.ts';
import { formatCount, plural } from '../format.ts';
import { LatestRequest } from '../latest-request.ts';

/**
 * The bounds of the interval at which the selected job queue is polled. The interval grows for a
 * large queue, so that reading the queue takes at most `READING_FRACTION_MAX` of the time.
 */
const [POLL_MS_MIN, POLL_MS_MAX] = [1000, 15_000];
const READING_FRACTION_MAX = 1 / 10;
/**
 * The poll interval for the list of job queues. It is longer than that of a single queue, because
 * listing the queues reads one key from every map.
 */
const QUEUES_MS = 5000;
/** The number of jobs that are listed initially, and added by each "Show more". */
const PAGE_COUNT = 50;

const NO_QUEUES =
  'No queues found. A JobQueue from ringlet/jobs appears here as soon as it has a job or a worker.';

const states = Object.keys(changesOf) as JobState[];

export function createJobsPanel(container: HTMLElement, { call }: ViewSource): void {
  /** The user's current selection, which every change replaces. `queue` is `''` until a queue is found. */
  let wanted: QueueRequest = {
    queue: '',
    state: 'waiting',
    listedMax: PAGE_COUNT,
    prefix: '',
    opened: null,
  };
  let shown: QueueRequest | null = null;
  const queueRequest = new LatestRequest();
  let queuesMs = Number.NEGATIVE_INFINITY;
  let timer = 0;
  let isReading = false;
  let isChanging = false;

  const choice = html('select', { id: 'queue', 'aria-label': 'Queue' });
  const label = 'Job ID starts with';
  const filter = html('input', { type: 'search', placeholder: label, 'aria-label': label });
  const counts = states.map((state) => {
    const count = html('b');
    const button = createButton(state, () => choose({ state }), { value: state });
    button.prepend(count, ' ');
    return { state, count, button };
  });
  const facts = html('p', { id: 'queue-facts' });
  const all = createAllButtons((request) => void change(request));
  const outcome = html('p', { id: 'job-outcome', role: 'status' });
  const list = createJobList({
    toggle: (id) => want({ opened: wanted.opened === id ? null : id }),
    change: (one, { id, state }) => void change({ queue: wanted.queue, change: one, state, id }),
  });
  const note = html('p', { id: 'jobs-note' });
  const more = createButton('Show more', () => want({ listedMax: wanted.listedMax + PAGE_COUNT }));
  more.id = 'more-jobs';
  const status = html('p', { id: 'jobs-status', role: 'status' }, 'Loading…');
  const body = html(
    'div',
    { id: 'queue-view', hidden: '' },
    html('div', { class: 'filters' }, choice, filter),
    html('div', { id: 'job-states' }, ...counts.map(({ button }) => button)),
    ...[facts, all.element, list.element, note, more, outcome],
  );
  container.append(status, body);

  const show = (view: QueueView): void => {
    const { stats, cutStates, jobs, wallMs } = view;
    for (const { state, count, button } of counts) {
      const isCut = cutStates.includes(state);
      setText(count, `${isCut ? '≥ ' : ''}${formatCount(stats[state])}`);
      button.classList.toggle('some', stats[state] > 0);
    }
    setText(facts, factsOf(view));
    // The list is frozen while the mouse is over a row's buttons, so that a click cannot hit
    // another job.
    if (shown !== wanted || !list.isAimedAt()) list.show(jobs, wanted.opened, wallMs);
    shown = wanted;
    const { state, listedMax, prefix } = wanted;
    // The bulk buttons are hidden while filtering, because they would also change the jobs that the
    // filter hides.
    all.element.hidden = prefix !== '' || (stats[state] === 0 && !cutStates.includes(state));
    more.hidden = jobs.length < listedMax || listedMax >= Math.min(stats[state], LISTED_COUNT_MAX);
    setText(note, noteOf(view, wanted));
  };

  const readQueues = async (): Promise<void> => {
    const found = await call('listQueues', null);
    if (found.length > 0) queuesMs = performance.now();
    if (wanted.queue === '' && found.length > 0) select({ queue: found[0]! });
    // The selected queue stays in the list even if it has become empty.
    const names = [...new Set([...found, wanted.queue])].sort();
    const present = [...choice.options].map(({ value }) => value);
    if (JSON.stringify(names) === JSON.stringify(present)) return;
    choice.replaceChildren(...names.map((name) => html('option', { value: name }, name)));
    choice.value = wanted.queue;
  };

  const showResponse = (view: QueueView | null): void => {
    if (view !== null) show(view);
    body.hidden = view === null;
    setText(status, view === null ? NO_QUEUES : '');
    for (const part of [status, body]) part.classList.remove('stale');
  };
  const showError = (error: unknown): void => {
    setText(status, `${messageOf(error)} Retrying…`);
    for (const part of [status, body]) part.classList.add('stale');
  };

  const poll = async (): Promise<void> => {
    clearTimeout(timer);
    if (isReading || container.hidden || document.hidden) return;
    isReading = true;
    const beganMs = performance.now();
    const hasQueues =
      beganMs - queuesMs < QUEUES_MS || (await readQueues().then(() => true, showError));
    const read = () => (wanted.queue === '' ? Promise.resolve(null) : call('readQueue', wanted));
    const isOutdated = hasQueues && !(await queueRequest.run(read(), showResponse, showError));
    isReading = false;
    const pauseMs = Math.max(POLL_MS_MIN, (performance.now() - beganMs) / READING_FRACTION_MAX);
    timer = setTimeout(poll, isOutdated ? 0 : Math.min(pauseMs, POLL_MS_MAX));
  };

  const want = (wish: Partial<QueueRequest>): void => {
    wanted = { ...wanted, ...wish };
    queueRequest.cancel();
    void poll();
  };
  /**
   * Switches to another queue, state or filter. The old rows are removed immediately, because their
   * buttons would act on jobs of the new queue.
   */
  const select = (wish: Partial<QueueRequest>): void => {
    wanted = { ...wanted, listedMax: PAGE_COUNT, opened: null, ...wish };
    queueRequest.cancel();
    for (const { state, button } of counts) {
      setAttribute(button, 'aria-pressed', String(state === wanted.state));
    }
    list.show([], null, 0);
    all.offer(wanted.queue, wanted.state);
    all.element.hidden = true;
    more.hidden = true;
    setText(note, 'Loading…');
    if (!isChanging) outcome.replaceChildren();
  };
  const choose = (wish: Partial<QueueRequest>): void => {
    select(wish);
    void poll();
  };

  const change = async (request: ChangeRequest): Promise<void> => {
    if (isChanging) return;
    isChanging = true;
    body.ariaBusy = 'true';
    const code = codeOfChange(request);
    const tell = (text: Node | string) => outcome.replaceChildren(text, html('code', {}, code));
    tell('Applying…');
    try {
      tell(outcomeOf(request, await call('changeJobs', request, code)));
    } catch (error) {
      tell(html('span', { role: 'alert' }, messageOf(error)));
    }
    isChanging = false;
    body.ariaBusy = 'false';
    want({});
  };

  choice.addEventListener('change', () => {
    filter.value = '';
    for (const part of [facts, ...counts.map(({ count }) => count)]) setText(part, '…');
    choose({ queue: choice.value, prefix: '' });
  });
  filter.addEventListener('input', () => choose({ prefix: filter.value }));
  addEventListener('hashchange', poll);
  document.addEventListener('visibilitychange', poll);
  void poll();
}

function factsOf({ stats, isPaused, cutStates }: QueueView): string {
  const { workers, waiting, running, waitingMsMax, runningMsMax } = stats;
  const span = (ms: number) =>
    `${cutStates.includes('waiting') ? 'at least ' : ''}${formatSpan(ms)}`;
  return [
    ...(isPaused ? ['Paused'] : []),
    workers === 0 ? 'No workers' : plural(workers, 'worker'),
    ...(waiting > 0 || waitingMsMax > 0 ? [`longest wait ${span(waitingMsMax)}`] : []),
    ...(running > 0 ? [`longest running time ${span(runningMsMax)}`] : []),
  ].join(' · ');
}

function noteOf({ stats, cutStates, jobs }: QueueView, { state, prefix }: QueueRequest): string {
  const count = formatCount(stats[state]);
  if (cutStates.includes(state)) {
    const found =
      jobs.length === 0 ? 'No jobs found' : `Showing ${jobs.length} of at least ${count} jobs`;
    return `${found}. Only the start of a large queue is scanned. Filter by job ID to find the others.`;
  }
  if (jobs.length < stats[state])
    return `Showing the first ${jobs.length} of ${count} jobs, ordered by ID.`;
  if (jobs.length > 0) return '';
  if (prefix !== '') return `No ${state} jobs match this ID prefix.`;
  return state === 'done'
    ? 'No completed jobs. A completed job is kept only if it was added with the keepMs option.'
    : `No ${state} jobs.`;
}

function outcomeOf({ change, state, id }: ChangeRequest, count: number): string {
  if (count > 0 || id === null) return `${plural(count, 'job')} ${pastOf[change]}.`;
  return change === 'retry' && state === 'dead'
    ? 'The job was not retried, because it was removed or another job now has the same ID.'
    : 'Nothing was changed, because the job is no longer in this state.';
}

const questions: Readonly<Record<JobChange, (jobs: string) => string>> = {
  retry: (jobs) => `Schedule ${jobs} to run now?`,
  cancel: (jobs) => `Cancel ${jobs}? They will move to the dead-letter queue.`,
  remove: (jobs) => `Permanently remove ${jobs}?`,
};

function labelOfAll(change: JobChange, state: JobState): string {
  if (change === 'retry') return state === 'delayed' ? 'Run all now' : 'Retry all';
  return change === 'cancel' ? 'Cancel all' : 'Remove all';
}

/**
 * Creates the bulk buttons, which change all jobs in a state. Each asks for confirmation inline,
 * because the change cannot be undone.
 */
function createAllButtons(run: (request: ChangeRequest) => void) {
  const element = html('div', { class: 'buttons', id: 'all-jobs' });

  const offer = (queue: string, state: JobState): void => {
    const buttons = changesOf[state].map((change) =>
      createButton(labelOfAll(change, state), () => ask({ queue, change, state, id: null })),
    );
    element.replaceChildren(...buttons);
  };
  const ask = (request: ChangeRequest): void => {
    const { queue, change, state } = request;
    const end = (): void => {
      offer(queue, state);
      element.querySelectorAll('button')[changesOf[state].indexOf(change)]!.focus();
    };
    const yes = createButton(`Yes, ${labelOfAll(change, state).toLowerCase()}`, () => {
      end();
      run(request);
    });
    const no = createButton('No', end);
    const question = questions[change](`all ${state} jobs in “${queue}”`);
    const box = html(
      'div',
      { class: 'question', role: 'alertdialog', 'aria-label': question },
      html('p', {}, question),
      html('div', { class: 'buttons' }, no, yes),
      html('code', {}, codeOfChange(request)),
    );
    box.addEventListener('keydown', ({ key }) => key === 'Escape' && end());
    element.replaceChildren(box);
    // "No" gets the focus so that pressing Enter twice does not confirm the change.
    no.focus();
  };
  return { element, offer };
}

interface ListOptions {
  /** Expands or collapses the full texts of a job. */
  readonly toggle: (id: string) => void;
  readonly change: (change: JobChange, job: JobSummary) => void;
}

const textNames = {
  task: 'Task',
  progress: 'Progress',
  problem: 'Error',
  result: 'Result',
} as const;

function labelOf(change: JobChange, state: JobState): string {
  if (change === 'retry') return state === 'delayed' ? 'Run now' : 'Retry';
  return change === 'cancel' ? 'Cancel' : 'Remove';
}

/**
 * Creates the list of jobs in one state, each with its buttons.
 *
 * Invariant: a job keeps its row element while it is listed, so a refresh preserves the focus and
 * the text selection.
 */
function createJobList(options: ListOptions) {
  const element = html('ol', { class: 'jobs' });
  let rows = new Map<string, ReturnType<typeof createRow>>();
  let isMouse = false;
  element.addEventListener('pointerover', ({ pointerType }) => {
    isMouse = pointerType === 'mouse';
  });
  return {
    element,
    /**
     * True while a mouse hovers over a job's buttons. Touch input is excluded, because `:hover`
     * sticks after a tap.
     */
    isAimedAt: () => isMouse && element.querySelector('.buttons:hover') !== null,
    show(jobs: readonly JobSummary[], opened: string | null, wallMs: number): void {
      const before = rows;
      rows = new Map();
      for (const job of jobs) {
        const name = `${job.state} ${job.id}`;
        const row = before.get(name) ?? createRow(job, options);
        row.update(job, job.id === opened, wallMs);
        rows.set(name, row);
      }
      setChildren(
        element,
        [...rows.values()].map(({ item }) => item),
      );
    },
  };
}

function createRow(first: JobSummary, { toggle, change }: ListOptions) {
  const { id, state } = first;
  const title = createButton(id, () => toggle(id), { class: 'job-id' });
  const notes = html('p', { class: 'job-notes' });
  const buttons = changesOf[state].map((one) => {
    const label = labelOf(one, state);
    return createButton(label, () => change(one, first), { 'aria-label': `${label}: ${id}` });
  });
  const texts = (Object.keys(textNames) as (keyof typeof textNames)[]).map((name) => {
    const text = html('dd');
    const line = html('div', { class: name }, html('dt', {}, textNames[name]), text);
    return { name, text, line };
  });
  const item = html(
    'li',
    {},
    ...[title, html('div', { class: 'buttons' }, ...buttons), notes],
    html('dl', {}, ...texts.map(({ line }) => line)),
  );
  return {
    item,
    update(job: JobSummary, isOpened: boolean, wallMs: number): void {
      setAttribute(title, 'aria-expanded', String(isOpened));
      const moment = isOpened ? ` (${new Date(job.timeMs).toLocaleString()})` : '';
      const attempts = job.attempts === 0 ? [] : [plural(job.attempts, 'attempt')];
      const time = describeTime(job, wallMs) + moment;
      setText(notes, [time, ...attempts, ...describeOptions(job)].join(' · '));
      for (const { name, text, line } of texts) {
        line.hidden = job[name] === undefined;
        setText(text, job[name] ?? '');
      }
    },
  };
}
