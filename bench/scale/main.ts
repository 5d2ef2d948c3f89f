/**
 * `npm run bench -- scale`: measures a cluster whose data does not fit in its caches. Each side has
 * its own process, and all sides finish a phase before the next phase starts.
 */
import type { ChildProcess } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Argument, Command } from 'commander';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { createOutput, formatTable } from '../../lib/terminal/output.ts';
import { labels } from '../cost/sides.ts';
import { ask, closeChildren, startChild } from '../harness/children.ts';
import { readArguments } from '../harness/command.ts';
import { formatFigure } from '../harness/measurement.ts';
import { addSizeOptions, listPhases, prepareCheckouts, type SizeArguments } from './arguments.ts';
import type { Figures } from './measure.ts';
import { type Phase, phases, type SideSetup } from './workload.ts';

interface ScaleArguments extends SizeArguments {
  readonly sqlite: boolean;
  readonly keep?: boolean;
  readonly profile?: string;
}

const phaseNames = Object.keys(phases) as Phase[];

const help = `
Phases (load and open always run):
${listPhases(phases)}

Examples:
  npm run bench -- scale --checkout ../before
  npm run bench -- scale get range size --records 4000000 --value-bytes 100
  npm run bench -- scale size --options '{"nodes":1}'`;

async function startSides(given: ScaleArguments, root: string): Promise<Map<string, ChildProcess>> {
  const checkouts: [string, SideSetup['checkout']][] = [...prepareCheckouts(given)];
  if (given.sqlite) checkouts.unshift([labels.sqlite, null]);
  const sides = new Map<string, ChildProcess>();
  for (const [label, checkout] of checkouts) {
    const setup: SideSetup = { ...given, checkout, dataDir: path.join(root, `side-${sides.size}`) };
    const isProfiled = label === labels.own && given.profile !== undefined;
    const execArgv = isProfiled ? ['--cpu-prof', `--cpu-prof-dir=${given.profile}`] : [];
    sides.set(
      label,
      await startChild(new URL('side-process.ts', import.meta.url), setup, { execArgv }),
    );
  }
  return sides;
}

/** Formats the figures of each side, and the ratios of this checkout to each other side. */
function formatPhase(phase: Phase, bySide: Readonly<Record<string, Figures>>): string[] {
  const own = bySide[labels.own]!;
  const names = Object.keys(own);
  const row = (label: string, figureOf: (name: string) => number) => [
    `  ${label}`,
    ...names.map(figureOf).map((figure) => (Number.isFinite(figure) ? formatFigure(figure) : '')),
  ];
  const sides = Object.entries(bySide);
  return formatTable([
    [phase, ...names],
    ...sides.map(([label, figures]) => row(label, (name) => figures[name]!)),
    ...sides
      .slice(0, -1)
      .map(([label, figures]) =>
        row(`relative to ${label}`, (name) => own[name]! / figures[name]!),
      ),
  ]);
}

const command = addSizeOptions(new Command('npm run bench -- scale'))
  .description('Measure a cluster whose data does not fit in its caches.')
  .addArgument(new Argument('[phases...]', 'the phases to run (default: all)').choices(phaseNames))
  .option('--no-sqlite', 'do not measure plain SQLite')
  .option('--keep', 'keep the data directories, and print their location')
  .option('--profile <dir>', 'write a CPU profile of each thread of this checkout')
  .addHelpText('after', help);
const given = readArguments<ScaleArguments>(command);
const wanted = command.args.length === 0 ? phaseNames : ['load', 'open', ...command.args];
const output = createOutput(given.json ?? false);

const root = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-scale-'));
if (given.keep) process.stderr.write(`The data is kept in ${root}\n`);
else process.on('exit', () => fs.rmSync(root, { recursive: true, force: true }));
process.on('SIGINT', () => process.exit(ExitStatus.Interrupted));

const sides = await startSides(given, root);
const results: Partial<Record<Phase, Record<string, Figures>>> = {};
for (const phase of phaseNames.filter((name) => wanted.includes(name))) {
  const bySide: Record<string, Figures> = {};
  for (const [label, child] of sides) {
    const figures = await ask<Figures>(child, { kind: phase });
    if (Object.keys(figures).length > 0) bySide[label] = figures;
  }
  results[phase] = bySide;
  for (const line of [...formatPhase(phase, bySide), '']) output.say(line);
}
await closeChildren([...sides.values()]);
output.result({ records: given.records, valueBytes: given.valueBytes, phases: results });
