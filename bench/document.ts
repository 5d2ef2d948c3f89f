/**
 * `npm run bench:document FILE...`: puts what a user wants to know into `docs/benchmark.md`, out of what
 * `npm run bench -- --json` and `npm run bench:peers -- --json` printed, so that no figure is copied by hand. A run may be made in parts (`--only`): of several
 * files of one command, the later ones have the last word on what they have measured.
 */
import fs from 'node:fs';
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { InputError } from '../lib/cli/terminal/exit.ts';
import { messageOf } from '../lib/errors.ts';
import { runCommand } from './harness/command.ts';
import { type GoalCheck, goalTable } from './harness/goals.ts';
import type { Environment } from './harness/results.ts';
import { webGoals } from './web/parts.ts';

/** The part of the commands' objects that is used here. */
interface Report extends Environment {
  readonly goals: readonly (Omit<GoalCheck, 'value'> & { readonly value: number | null })[];
  /** Only `bench:peers` has them. */
  readonly rounds?: number;
  readonly trials?: number;
}

/** The figures for somebody who chooses a store. The commands themselves print all figures, with the project's goals. */
const wanted: readonly string[] = [
  ...webGoals.map(({ what }) => what),
  "puts, over SQLite's upserts: durability full",
  "puts, over SQLite's upserts: durability normal",
  "gets, over SQLite's point gets",
  'a put alone, durability normal, ms',
  'a get alone, ms',
  'opening 5 nodes, ms',
  'memory of a process with an empty cluster, MB',
  'processor time at rest, % of a core',
  'puts, over lmdb',
  'puts, over etcd, 3 members',
  'gets, over Redis, 1 server',
  "DynamoDB's API: puts, over dynalite over HTTP",
  "DynamoDB's API: gets, over dynalite over HTTP",
];

const placeOf = ({ rounds }: Report) => (rounds === undefined ? 'bench' : 'peers');

/** Joins the reports of one command. */
function join(one: Report, other: Report): Report {
  const idOf = ({ name, state }: Report['goals'][number]) => `${name} ${state}`;
  const goals = new Map(one.goals.map((goal) => [idOf(goal), goal]));
  for (const goal of other.goals) {
    if (goal.value !== null || !goals.has(idOf(goal))) goals.set(idOf(goal), goal);
  }
  const commits = new Set([...one.commit.split(', '), other.commit]);
  return { ...one, commit: [...commits].join(', '), goals: [...goals.values()] };
}

/**
 * Replaces the figures of commands, which stand between `<!-- measured: NAME -->` and `<!-- end -->`.
 *
 * @throws {InputError} if the document has no such place
 */
export function withFigures(
  document: string,
  reports: readonly Report[],
  told: readonly string[] = wanted,
): string {
  const commands = Map.groupBy(reports, placeOf).values();
  return [...commands]
    .map((parts) => parts.reduce(join))
    .map((report) => ({ ...report, goals: report.goals.filter(({ what }) => told.includes(what)) }))
    .reduce(withReport, document);
}

function withReport(document: string, report: Report): string {
  const name = placeOf(report);
  const place = new RegExp(`(<!-- measured: ${name} -->\n)[^]*?(<!-- end -->)`);
  if (!place.test(document)) throw new InputError(`the document has no place for ${name}`);
  const text = [describe(report), ...markdownTable(report)].join('\n');
  return document.replace(place, (_, begin: string, end: string) => `${begin}\n${text}\n\n${end}`);
}

function describe({ commit, node, cpu, cores, rounds, trials = rounds }: Report): string {
  return `Commit ${commit}, ${cores} cores (${cpu}), Node.js ${node}, medians of ${trials}:\n`;
}

/** Goals that are measured in a process's first seconds and warmed up share a row. */
function markdownTable({ goals }: Report): string[] {
  const checks = goals.map(({ state: _, ...goal }) => ({
    ...goal,
    value: goal.value ?? Number.NaN,
  }));
  const [head, ...lines] = goalTable(checks).map((cells) => cells.slice(0, 2));
  const rows = [...Map.groupBy(lines, ([what]) => what).values()].map((states) =>
    head!.map((_, column) => [...new Set(states.map((cells) => cells[column]!))].join(' / ')),
  );
  return [head!, ...rows].map((cells) => `| ${cells.join(' | ')} |`).toSpliced(1, 0, '|-|-|');
}

function readReport(file: string): Report {
  try {
    const report = JSON.parse(fs.readFileSync(file, 'utf8')) as Report;
    if (Array.isArray(report.goals) && report.goals.length > 0) return report;
  } catch (error) {
    throw new InputError(`cannot read ${file}: ${messageOf(error)}`);
  }
  throw new InputError(`${file} has no goals: it must be the output of a whole run with --json`);
}

if (import.meta.main) {
  const document = fileURLToPath(new URL('../docs/benchmark.md', import.meta.url));
  await runCommand(() =>
    new Command('npm run bench:document --')
      .description('Put measured figures into docs/benchmark.md.')
      .argument('<files...>', 'what `bench` and `bench:peers` printed with --json')
      .action((files: readonly string[]) => {
        const text = withFigures(fs.readFileSync(document, 'utf8'), files.map(readReport));
        fs.writeFileSync(document, text);
      }),
  );
}
