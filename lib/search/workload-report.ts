/** Reports the failure that `ringlet sim` has found: its story, its timeline, and the ways to repeat it. */
import type { BenchArguments } from '../benchmarking/options/arguments.ts';
import { settingText } from '../benchmarking/options/compared-settings.ts';
import { givenZoneFlags, quoteWord } from '../benchmarking/report/command.ts';
import { isSimulatedFault } from '../faults/fault.ts';
import { splitFault } from '../faults/processes.ts';
import type { RunCase } from '../faults/timeline-moves.ts';
import { failureLink } from '../local-cluster/web-ui/story-link.ts';
import type { Shrunk } from '../simulator/internal.ts';
import { formatStory } from '../simulator/internal.ts';
import { type Output, plural, printable } from '../terminal/output.ts';
import { writeOutputFile } from '../terminal/output-file.ts';
import { hungPartOf, type Problem } from './trial/same-failure.ts';
import type { TrialOutcome } from './trial/trial.ts';

export interface SearchOptions {
  /** The options of each run, except for its seed. */
  readonly given: BenchArguments;
  readonly seeds: number;
  readonly from: number;
  readonly jobs: number;
  /** The CPU time that shrinking may take. With 0, a failure is reported as it is. */
  readonly shrinkSeconds: number;
  /** The file to which the timeline of a failure is written. */
  readonly out: string | undefined;
}

export interface Totals {
  seeds: number;
  operations: number;
  errors: number;
  events: number;
}

interface Failure {
  readonly seed: number;
  readonly first: RunCase;
  readonly shrunk: Shrunk<RunCase, TrialOutcome>;
  /** A second run of the shrunk case, which has recorded its story. */
  readonly told: TrialOutcome;
  readonly totals: Totals;
}

const causes: Readonly<Record<Problem['kind'], string>> = {
  verify: 'verify() found a problem',
  error: 'the module threw an error',
  recovery: 'the application did not recover from the faults',
  guarantee: 'Ringlet broke one of its guarantees, which is a bug in Ringlet',
};

const UNREPEATABLE =
  'Warning: a second run of this case differed. The module depends on something other than the seed, such as a file.';

const NOT_REPEATED =
  'Warning: this failure did not repeat in a new thread, so the command above may pass. The module depends on something other than the seed, such as a file or an object that an earlier seed has changed.';

function linesOf({ rates, faults }: RunCase): string[] {
  const events = [...rates, ...faults].sort((a, b) => a.atSeconds - b.atSeconds);
  return events.map(({ atSeconds, command }) => `${atSeconds}s ${command}`);
}

export function argumentsOf(
  { timeline: _, ...given }: BenchArguments,
  seed: number,
  run: RunCase,
): BenchArguments {
  return { ...given, seed, at: linesOf(run), clients: run.clients, duration: run.seconds };
}

export function reportFailure(
  { given, out }: SearchOptions,
  { seed, first, shrunk, told, totals }: Failure,
  output: Output,
): void {
  const { best, found, tried } = shrunk;
  const { kind, message } = found.problem!;
  const { workload, records, nodes, replication, durability } = given;
  const events = linesOf(best);
  const flags = [
    ...[
      '--workload',
      workload,
      '--seed',
      seed,
      '--records',
      records,
      '--clients',
      best.clients,
      '--duration',
      `${best.seconds}s`,
    ],
    ...(nodes === undefined ? [] : ['--nodes', nodes]),
    ...(replication === undefined ? [] : ['--replication', settingText({ replication })]),
    ...(durability === 'full' ? [] : ['--durability', durability]),
    ...givenZoneFlags(given),
    ...(out === undefined ? events.flatMap((event) => ['--at', event]) : ['--timeline', out]),
  ]
    .map((word) => quoteWord(String(word)))
    .join(' ');
  // Only a simulation provides servers, and has processes that can fail alone.
  const needsSimulation =
    found.hasSockets ||
    best.faults.some(
      ({ fault }) =>
        fault &&
        (isSimulatedFault(fault) || (found.hasInstances && splitFault(fault, []).ofProcesses)),
    );
  const [command, benchCommand] = [
    `npx ringlet sim ${flags}`,
    `npx ringlet bench ${flags} --arrivals bursts --warmup 0${needsSimulation ? ' --simulated' : ''}`,
  ];
  const sizeOf = ({ faults, clients, seconds }: RunCase): string =>
    `${plural(faults.length, 'event')}, ${plural(clients, 'client')} and ${seconds} s`;
  const title = `Seed ${seed} failed${told.problem === null ? ' once, but not in a new thread' : ''}: ${hungPartOf(found.problem!) ? 'the module hung' : causes[kind]}.`;
  const story = told.story ?? { sections: [], observations: [], problem: message };
  const isReproducible = told.fingerprint === found.fingerprint && told.problem !== null;
  const link = failureLink({ title, story, command });
  // The link is long, so it comes first and leaves the screen to the story.
  output.say(`The web UI shows the following story while \`npx ringlet page\` runs:\n  ${link}\n`);
  output.say(
    `${title} ${tried > 0 ? `The run was shrunk from ${sizeOf(first)} to` : 'The run had'} ${sizeOf(best)}.\n`,
  );
  for (const line of formatStory(story)) output.say(printable(line));
  output.say(
    `\nRepeat it exactly:\n  ${command}\n${needsSimulation ? 'Measure it in virtual time' : 'Play it on threads'}:\n  ${benchCommand}`,
  );
  if (!isReproducible) output.remark(told.problem === null ? NOT_REPEATED : UNREPEATABLE);
  const run = {
    clients: best.clients,
    seconds: best.seconds,
    events: linesOf({ ...best, rates: [] }),
  };
  const failure = {
    seed,
    kind,
    message,
    ...run,
    tried,
    story,
    fingerprint: found.fingerprint,
    isReproducible,
  };
  output.result({ ...totals, failure: { ...failure, command, benchCommand, link } });
  if (out === undefined) return;
  const comments = [title, command, benchCommand, message].map((line) => `# ${printable(line)}`);
  writeOutputFile(out, `${[...comments, ...events].join('\n')}\n`, {
    advice: 'Choose another file with --out.',
  });
}
