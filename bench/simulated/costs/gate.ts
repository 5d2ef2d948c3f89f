/**
 * The cost gate, which checks the allocations, messages and fsyncs of common operations against their baseline, or
 * compares them with those of other checkouts. `baseline.ts` has the rules.
 */
import fs from 'node:fs';
import path from 'node:path';
import { ExitStatus, InputError } from '../../../lib/terminal/exit.ts';
import { formatTable } from '../../../lib/terminal/output.ts';
import { OWN_CHECKOUT } from '../../harness/package.ts';
import {
  acceptCosts,
  type Baseline,
  type Costs,
  type Counter,
  changesOf,
  counterNames,
  counters,
  describeChange,
  isRise,
} from './baseline.ts';
import { measureCosts } from './measure.ts';

const FILE = path.join(import.meta.dirname, '../baselines/costs.json');

const readJson = <Value>(file: string): Value => JSON.parse(fs.readFileSync(file, 'utf8'));
const majorOf = (version: string): number => Number.parseInt(version, 10);

/** Each major version of Node.js has its own V8, so allocations are checked only on the one that the project pins. */
const pinnedMajor = majorOf(
  readJson<{ devDependencies: { node: string } }>(path.join(OWN_CHECKOUT, 'package.json'))
    .devDependencies.node,
);
const hasAllocations = majorOf(process.versions.node) === pinnedMajor;

export async function checkCosts(signal: AbortSignal): Promise<void> {
  const baseline = readJson<Baseline>(FILE);
  const costs = await measureCosts(OWN_CHECKOUT, signal);
  printRatios(costs, baseline.costs, 'the baseline');
  if (!hasAllocations) console.log(`Bytes are checked only on Node.js ${pinnedMajor}.`);
  const changes = changesOf(baseline, costs, hasAllocations);
  for (const change of changes) console.log(describeChange(change));
  console.log(`costs: ${changes.length === 0 ? 'passed' : 'failed'}`);
  if (changes.length === 0) return;
  process.exitCode = ExitStatus.Failed;
  const reason = changes.some(isRise) ? ' --reason "TEXT"' : '';
  console.log(
    `If that is intended, run \`npm run bench -- simulated costs --accept${reason}\`, and commit the baseline.`,
  );
}

/** @throws {InputError} if a rise has no reason, or if this is not the pinned version of Node.js */
export async function saveCosts(reason: string, signal: AbortSignal): Promise<void> {
  if (!hasAllocations)
    throw new InputError(
      `Costs can be accepted only on Node.js ${pinnedMajor}. Use \`npm run bench\`.`,
    );
  const baseline = readJson<Baseline>(FILE);
  const costs = await measureCosts(OWN_CHECKOUT, signal);
  const changes = changesOf(baseline, costs, true);
  for (const change of changes) console.log(describeChange(change));
  fs.writeFileSync(FILE, `${JSON.stringify(acceptCosts(baseline, costs, reason), null, 2)}\n`);
  console.log(`costs: ${changes.length === 0 ? 'no figure needs to change' : 'accepted'}`);
}

export async function compareCosts(
  checkouts: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const own = await measureCosts(OWN_CHECKOUT, signal);
  for (const checkout of checkouts)
    printRatios(own, await measureCosts(checkout, signal), checkout);
}

function printRatios(costs: Costs, others: Baseline['costs'], label: string): void {
  const cellOf = (operation: string, counter: Counter): string => {
    const [own, other] = [costs[operation]![counter], others[operation]?.[counter]];
    return `${own} / ${other ?? '-'}${other ? ` = ${(own / other).toFixed(2)}` : ''}`;
  };
  const head = ['', ...counterNames.map((name) => counters[name].label)];
  const rows = Object.keys(costs).map((operation) => [
    operation,
    ...counterNames.map((counter) => cellOf(operation, counter)),
  ]);
  console.log(
    [`The costs of this checkout / ${label}:`, ...formatTable([head, ...rows])].join('\n'),
  );
}
