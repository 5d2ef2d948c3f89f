/**
 * Moves one table: creates it, copies its items, follows its changes, and compares both sides.
 *
 * Invariant: an item is written by one request at a time. Otherwise an old state of it could replace a newer one.
 */
import { type ApiClient, isApiError } from './api-client.ts';
import { ChangeReader, presentPositions } from './change-reader.ts';
import {
  addUp,
  compareItems,
  type Difference,
  findSuspects,
  newSums,
  type Sides,
} from './comparison.ts';
import { canonicalText, type Item, showKey } from './items.ts';
import type { ProgressFile, TableProgress } from './progress-file.ts';
import { newSegments, TableAccess, type Write } from './table-access.ts';
import { creationOf, definitionDifferences, type TableDescription } from './table-definition.ts';
import { copySettings, expiryAttribute, findTable, untilActive } from './table-settings.ts';

/** Between this many segments the changes are copied, because a stream forgets them after a day. */
const STAGE_SEGMENT_COUNT = 16;
/** The time of a change is approximate. */
const CLOCK_ERROR_SECONDS = 10;

/** The tables cannot be moved as they are. Nothing was written. */
export class RefusedMoveError extends Error {
  override readonly name = 'RefusedMoveError';
}

export interface MoveContext {
  readonly clients: Sides<ApiClient>;
  readonly progress: ProgressFile;
  /** The target may have items already. In the end it has those of the source. */
  readonly isReplacing: boolean;
  /** Tells the user something. */
  readonly remark: (line: string) => void;
}

export interface Outcome {
  /** Items of the source when they were compared. */
  readonly itemCount: number;
  readonly differences: readonly Difference[];
  /** False if more items may differ. */
  readonly isComplete: boolean;
}

export class TableMove {
  readonly name: string;
  private readonly context: MoveContext;
  private readonly state: TableProgress;
  private readonly tables: Sides<TableAccess>;
  private readonly changes: ChangeReader | null;
  private isSaveRefused = false;

  /**
   * Creates the table on the target.
   *
   * @throws {RefusedMoveError} if the target has a different table of that name, or items in it
   */
  static async open(name: string, context: MoveContext): Promise<TableMove> {
    const { clients, progress, isReplacing } = context;
    const source = await findTable(clients.from, name);
    if (source === null)
      throw new RefusedMoveError(
        `The source has no table named "${name}". Check the name, or use --all to migrate all tables.`,
      );
    const keyNames = source.KeySchema.map((element) => element.AttributeName);
    const tables = {
      from: new TableAccess(clients.from, name, keyNames),
      to: new TableAccess(clients.to, name, keyNames),
    };
    const { LatestStreamArn: arn, StreamSpecification: specification } = source;
    const stream = specification?.StreamEnabled ? arn : undefined;
    const target = await findTable(clients.to, name);
    // If somebody has deleted the table there, all begins anew.
    let state = target === null ? undefined : progress.table(name);
    if (state === undefined) {
      if (target !== null) {
        const differences = definitionDifferences(source, target);
        if (differences.length > 0) {
          throw new RefusedMoveError(
            `The table "${name}" already exists in the target with different keys or indexes: ${differences.join('; ')}. Delete it from the target, or choose another target.`,
          );
        }
        if (!isReplacing && !(await tables.to.isEmpty())) {
          throw new RefusedMoveError(
            `The table "${name}" already has items in the target. Use --replace to overwrite them and to delete those that are not in the source.`,
          );
        }
      }
      const shards = stream === undefined ? null : await presentPositions(clients.from, stream);
      state = {
        segments: newSegments(await tables.from.segmentCount()),
        itemCount: 0,
        byteCount: 0,
        shards,
        sinceSeconds: clients.from.clockSeconds - CLOCK_ERROR_SECONDS,
        sums: null,
      };
      await progress.add(name, state);
    }
    if (target?.TableStatus !== 'ACTIVE') await createTable(clients.to, source, target !== null);
    const changes =
      stream === undefined || state.shards === null
        ? null
        : new ChangeReader(clients.from, stream, state.shards, state.sinceSeconds);
    return new TableMove(context, state, tables, changes);
  }

  private constructor(
    context: MoveContext,
    state: TableProgress,
    tables: Sides<TableAccess>,
    changes: ChangeReader | null,
  ) {
    this.name = tables.from.name;
    this.context = context;
    this.state = state;
    this.tables = tables;
    this.changes = changes;
  }

  /** True if writes may go on while the table is copied. */
  get hasStream(): boolean {
    return this.changes !== null;
  }

  /** Items that were copied, also before the command was killed. */
  get itemCount(): number {
    return this.state.itemCount;
  }

  get byteCount(): number {
    return this.state.byteCount;
  }

  /** Items of the source that the comparison has read. */
  get comparedCount(): number {
    return this.state.sums?.from.counts.reduce((sum, count) => sum + count, 0) ?? 0;
  }

  /** Copies all items, and what has changed meanwhile. */
  async copy(): Promise<void> {
    const { state } = this;
    for (let from = 0; from < state.segments.length; from += STAGE_SEGMENT_COUNT) {
      const range = { from, to: from + STAGE_SEGMENT_COUNT };
      await this.tables.from.read(
        state.segments,
        async (items, advance) => {
          const byteCount = await this.write(items.map((item) => ({ PutRequest: { Item: item } })));
          state.itemCount += items.length;
          state.byteCount += byteCount;
          advance();
          this.save();
        },
        range,
      );
      await this.catchUp();
    }
  }

  /**
   * Copies what has changed since the last time. Of changes that are made meanwhile some may be left.
   *
   * @returns whether a program has written
   */
  async catchUp(): Promise<boolean> {
    let isWritten = false;
    if (this.changes === null) return isWritten;
    const { from } = this.context.clients;
    // Programs that never pause would otherwise keep this from ending. A server tells whole seconds.
    const endSeconds = from.clockSeconds + 1;
    for (;;) {
      const changes = await this.changes.read();
      await this.copyAgain(changes.keys);
      isWritten ||= changes.isWritten;
      changes.advance();
      if (!changes.mayHaveMore || changes.untilSeconds >= endSeconds) return isWritten;
      this.save();
    }
  }

  /** Brings the target to the present state of single items. */
  private async copyAgain(keys: readonly Item[]): Promise<void> {
    if (keys.length === 0) return;
    // Sums of earlier items say nothing any more.
    this.state.sums = null;
    const items = await this.tables.from.get(keys);
    await this.write(
      keys.map((key) => {
        const item = items.get(canonicalText(key));
        return item === undefined
          ? { DeleteRequest: { Key: key } }
          : { PutRequest: { Item: item } };
      }),
    );
  }

  private write(writes: readonly Write[]): Promise<number> {
    return this.tables.to.write(writes, (write, { message }) => {
      const key =
        'PutRequest' in write
          ? this.tables.to.keyOf(write.PutRequest.Item)
          : write.DeleteRequest.Key;
      this.context.remark(`${this.name}: the target rejected the item ${showKey(key)}: ${message}`);
    });
  }

  /** Compares both sides. What changes meanwhile is copied, and is no difference. */
  async compare(): Promise<Outcome> {
    for (;;) {
      this.state.sums ??= newSums(this.state.segments.length);
      const { sums } = this.state;
      await addUp(this.tables, sums, () => this.save());
      const itemCount = this.comparedCount;
      const { keys, isComplete } = await findSuspects(this.tables, sums);
      if (keys.length === 0) return { itemCount, differences: [], isComplete: true };
      await this.catchUp();
      let differences = await this.withoutExpired(await compareItems(this.tables, keys));
      if (this.context.isReplacing && differences.length > 0) {
        await this.copyAgain(differences.map(({ key }) => key));
        differences = await compareItems(this.tables, keys);
      }
      // The next comparison begins anew.
      this.state.sums = null;
      this.save();
      if (isComplete || differences.length > 0) return { itemCount, differences, isComplete };
    }
  }

  /**
   * Deletes items there that have expired here. Without a stream nobody tells of them, and with one they may expire at
   * any moment of a comparison.
   *
   * @returns the other differences
   */
  private async withoutExpired(differences: readonly Difference[]): Promise<Difference[]> {
    const extra = differences.filter(({ problem }) => problem === 'only there');
    const attribute = extra.length === 0 ? null : await this.expiryAttribute();
    if (attribute === null) return [...differences];
    const found = await this.tables.to.get(extra.map(({ key }) => key));
    const expired = extra.filter(({ key }) => {
      const { N: seconds } = found.get(canonicalText(key))?.[attribute] ?? {};
      return (
        typeof seconds === 'string' && Number(seconds) <= this.context.clients.from.clockSeconds
      );
    });
    await this.copyAgain(expired.map(({ key }) => key));
    return differences.filter((one) => !expired.includes(one));
  }

  private async expiryAttribute(): Promise<string | null> {
    try {
      return await expiryAttribute(this.context.clients.from, this.name);
    } catch (error) {
      if (isApiError(error, 'UnknownOperationException')) return null;
      throw error;
    }
  }

  /**
   * Gives the table there the settings that it has here. Call it when both sides are equal.
   *
   * @returns what the target lacks, in words
   */
  copySettings(): Promise<string[]> {
    return copySettings(this.context.clients, this.name);
  }

  /** A full disk does not end the move. It only could not go on after being killed. */
  private save(): void {
    this.context.progress.save().catch(({ message }: Error) => {
      if (!this.isSaveRefused) this.context.remark(`${this.name}: ${message}`);
      this.isSaveRefused = true;
    });
  }
}

/** Creates a table, unless it is being created, and waits until it can be used. */
async function createTable(
  client: ApiClient,
  table: TableDescription,
  isThere: boolean,
): Promise<void> {
  try {
    if (!isThere) await client.request('CreateTable', creationOf(table));
  } catch (error) {
    // The answer to an earlier attempt was lost.
    if (!isApiError(error, 'ResourceInUseException')) throw error;
  }
  await untilActive(client, table.TableName);
}
