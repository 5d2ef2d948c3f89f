/** The command-line options that several benchmarks share. */
import path from 'node:path';
import { type Command, InvalidArgumentError } from 'commander';
import { integer, JSON_DESCRIPTION } from '../../lib/terminal/options.ts';
import { addCheckout, positive } from '../harness/command.ts';
import { buildPackage, OWN_CHECKOUT } from '../harness/package.ts';
import type { Checkout } from './sides.ts';
import { labels } from './sides.ts';

export interface CheckoutArguments {
  /** Options for `Cluster.open`. */
  readonly options: object;
  readonly checkout?: readonly string[];
  readonly build: boolean;
  readonly scale: number;
  readonly json?: boolean;
}

export interface SideArguments extends CheckoutArguments {
  readonly records: number;
}

export function addSideOptions(command: Command, records: number): Command {
  command.option('--records <count>', 'number of records', integer(1, 2 ** 31), records);
  return addCheckoutOptions(command);
}

export function addCheckoutOptions(command: Command): Command {
  return command
    .option('--options <json>', 'options for Cluster.open', parseOptions, {})
    .option('--checkout <dir>', 'add a built checkout as a side (repeatable)', addCheckout)
    .option('--no-build', 'measure the existing build of this checkout')
    .option(
      '--scale <fraction>',
      'shorten the phases to this fraction, as a smoke test',
      positive(1),
      1,
    )
    .option('--json', JSON_DESCRIPTION);
}

function parseOptions(text: string): object {
  try {
    const options: unknown = JSON.parse(text);
    if (options instanceof Object && !Array.isArray(options)) return options;
  } catch {
    // Invalid JSON gets the same message as other values.
  }
  throw new InvalidArgumentError('Expected a JSON object.');
}

/** Builds this checkout if necessary, and returns all checkouts by label, with this one last. */
export async function prepareCheckouts(
  given: CheckoutArguments,
  signal?: AbortSignal,
): Promise<Map<string, Checkout>> {
  const isBuilt = given.scale === 1;
  if (isBuilt && given.build) await buildPackage(signal);
  const checkouts = new Map<string, Checkout>();
  for (const directory of given.checkout ?? []) {
    checkouts.set(directory, { directory: path.resolve(directory), isBuilt: true });
  }
  checkouts.set(labels.own, { directory: OWN_CHECKOUT, isBuilt });
  return checkouts;
}

/** Returns a line of help for each phase. */
export function listPhases(phases: Readonly<Record<string, string>>): string {
  const width = Math.max(...Object.keys(phases).map((name) => name.length));
  return Object.entries(phases)
    .map(([name, text]) => `  ${name.padEnd(width)}  ${text}`)
    .join('\n');
}
