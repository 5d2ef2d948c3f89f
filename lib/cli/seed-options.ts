/** Checks the options with which a command selects one seed or many. */
import { InputError } from '../terminal/exit.ts';

/** @param ofMany The options that need `--seeds`. */
export function checkSeedOptions<Given extends { readonly seed?: number; readonly seeds?: number }>(
  given: Given,
  ofMany: readonly (keyof Given & string)[],
): void {
  if (given.seed === undefined) return;
  if (given.seeds !== undefined) throw new InputError('Pass either --seed or --seeds, not both.');
  rejectOptions(given, ofMany, '--seeds');
}

export function checkLastSeed(from: number, seeds: number): void {
  if (seeds - 1 <= Number.MAX_SAFE_INTEGER - from) return;
  throw new InputError(
    `--from ${from} with --seeds ${seeds} goes past the largest seed, ${Number.MAX_SAFE_INTEGER}. Lower one of them.`,
  );
}

const purposes = { '--seed': 'a single simulation', '--seeds': 'many simulations' } as const;

/**
 * @throws {InputError} if any option in `names` was given, because these require the option
 * `needed`
 */
export function rejectOptions<Given>(
  given: Given,
  names: readonly (keyof Given & string)[],
  needed: keyof typeof purposes,
): void {
  const name = names.find((candidate) => given[candidate] !== undefined);
  if (name === undefined) return;
  const option = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  throw new InputError(
    `--${option} can only be used with ${needed}, which runs ${purposes[needed]}.`,
  );
}
