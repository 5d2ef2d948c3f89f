/**
 * Online migration of tables between two servers that implement the DynamoDB API, while
 * applications keep writing to the source.
 *
 * All tables are copied before any is compared, so applications have to stop only once, for the
 * final comparison.
 */
import { setTimeout } from 'node:timers/promises';
import type { ApiCaller } from './api-client.ts';
import { type MoveContext, type Outcome, TableMove } from './table-move.ts';

const POLL_MS_MAX = 500;

export interface MoveOptions extends MoveContext {
  readonly tables: readonly string[];
  /** The source counts as idle once nothing has changed for this long. */
  readonly quietMs: number;
  /** Called when a phase begins, with the migrations of all tables. */
  readonly onStep: (step: 'copy' | 'follow' | 'compare', moves: readonly TableMove[]) => void;
}

export interface TableResult extends Outcome {
  readonly table: string;
  /** The JSON size of the items at the time they were copied. */
  readonly byteCount: number;
  /**
   * Descriptions of the source's settings that the target does not have. Settings are copied only
   * if all items match.
   */
  readonly missingSettings: readonly string[];
}

/**
 * Migrates the tables, and returns the result of comparing each one.
 *
 * @throws {MoveRejectedError} If a table is missing in the source or conflicts with one in the
 * target.
 * @throws {ApiError} If a server responds with an error.
 * @throws {UnreachableError} If a server does not respond.
 */
export async function moveTables(options: MoveOptions): Promise<TableResult[]> {
  try {
    return await moveAll(options);
  } finally {
    await options.progress.ended();
  }
}

async function moveAll({
  tables,
  quietMs,
  onStep,
  ...context
}: MoveOptions): Promise<TableResult[]> {
  const moves: TableMove[] = [];
  for (const name of tables) moves.push(await TableMove.open(name, context));
  onStep('copy', moves);
  for (const move of moves) await move.copy();
  const followed = moves.filter(({ hasStream }) => hasStream);
  if (followed.length > 0) {
    onStep('follow', moves);
    await untilQuiet(followed, quietMs, context.clients.from.signal);
  }
  onStep('compare', moves);
  const results: TableResult[] = [];
  for (const move of moves) {
    const outcome = await move.compare();
    const missingSettings = outcome.differences.length === 0 ? await move.copySettings() : [];
    results.push({ table: move.name, byteCount: move.byteCount, ...outcome, missingSettings });
  }
  return results;
}

async function untilQuiet(
  moves: readonly TableMove[],
  quietMs: number,
  signal: AbortSignal,
): Promise<void> {
  let lastMs = performance.now();
  while (performance.now() - lastMs < quietMs) {
    await setTimeout(Math.min(quietMs, POLL_MS_MAX), undefined, { signal });
    const areWritten = await Promise.all(moves.map((move) => move.catchUp()));
    if (areWritten.includes(true)) lastMs = performance.now();
  }
}

/** Returns the names of all tables on a server. */
export async function listTables(client: ApiCaller): Promise<string[]> {
  const names: string[] = [];
  let after: string | undefined;
  do {
    const page = await client.request<{
      readonly TableNames: readonly string[];
      readonly LastEvaluatedTableName?: string;
    }>('ListTables', { ExclusiveStartTableName: after });
    names.push(...page.TableNames);
    after = page.LastEvaluatedTableName;
  } while (after !== undefined);
  return names;
}
