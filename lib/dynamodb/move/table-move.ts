/**
 * Migrates one table: creates it in the target, copies its items, follows its stream, and compares
 * both sides.
 *
 * Invariant: at most one write per item is in flight. Otherwise an older value could overwrite a
 * newer one.
 */
import { type ApiClient, isApiError } from './api-client.ts';
import { ChangeReader, latestPositions } from './change-reader.ts';
import {
  compareItems,
  computeChecksums,
  type Difference,
  findSuspects,
  newChecksums,
  type Sides,
} from './comparison.ts';
import { canonicalText, type Item } from './items.ts';
import type { ProgressFile, TableProgress } from './progress-file.ts';
import { newSegments, TableAccess, type Write } from './table-access.ts';
import { creationOf, definitionDifferences, type TableDescription } from './table-definition.ts';
import { copySettings, expiryAttribute, findTable, untilActive } from './table-settings.ts';

/**
 * After copying this many scan segments, the migration pauses to copy the changes from the table's
 * stream. It cannot wait for the whole scan, because a stream retains changes for only 24 hours.
 */
const STAGE_SEGMENT_COUNT = 16;
/**
 * The migration also copies stream records from this many seconds before its start, because the
 * timestamps of stream records are approximate.
 */
const CLOCK_ERROR_SECONDS = 10;

/**
 * The error for a migration that fails its checks of the source or target, before any item is
 * written.
 */
export class MoveRejectedError extends Error {
  override readonly name = 'MoveRejectedError';
}

export interface MoveContext {
  readonly clients: Sides<ApiClient>;
  readonly progress: ProgressFile;
  /**
   * True with `--replace`: the target may already have items, and ends up with exactly those of the
   * source.
   */
  readonly isReplacing: boolean;
  /** Prints a message for the user. */
  readonly remark: (line: string) => void;
}

export interface Outcome {
  /** The number of items in the source at the comparison. */
  readonly itemCount: number;
  readonly differences: readonly Difference[];
  /** False if the comparison was truncated, so that more items may differ. */
  readonly isComplete: boolean;
}

export class TableMove {
  readonly name: string;
  private readonly context: MoveContext;
  private readonly state: TableProgress;
  private readonly tables: Sides<TableAccess>;
  private readonly changes: ChangeReader | null;
  private hasSaveFailed = false;

  /**
   * Starts or resumes the migration of a table, and creates the table in the target if necessary.
   *
   * @throws {MoveRejectedError} If the source table is missing, or the target table has a different
   * schema or already has items.
   */
  static async open(name: string, context: MoveContext): Promise<TableMove> {
    const { clients, progress, isReplacing } = context;
    const source = await findTable(clients.from, name);
    if (source === null)
      throw new MoveRejectedError(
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
    // If the target table has been deleted, the saved progress is invalid and the migration starts
    // over.
    let state = target === null ? undefined : progress.table(name);
    if (state === undefined) {
      if (target !== null) {
        const differences = definitionDifferences(source, target);
        if (differences.length > 0) {
          throw new MoveRejectedError(
            `The table "${name}" already exists in the target with different keys or indexes: ${differences.join('; ')}. Delete it from the target, or choose another target.`,
          );
        }
        if (!isReplacing && !(await tables.to.isEmpty())) {
          throw new MoveRejectedError(
            `The table "${name}" already has items in the target. Use --replace to overwrite them and to delete those that are not in the source.`,
          );
        }
      }
      const shards = stream === undefined ? null : await latestPositions(clients.from, stream);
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

  /**
   * True if the source table has a stream, so that applications may keep writing during the copy.
   */
  get hasStream(): boolean {
    return this.changes !== null;
  }

  /** The number of items copied, including those from earlier, interrupted runs. */
  get itemCount(): number {
    return this.state.itemCount;
  }

  get byteCount(): number {
    return this.state.byteCount;
  }

  /** The number of source items that the current comparison has read. */
  get comparedCount(): number {
    return this.state.sums?.from.counts.reduce((sum, count) => sum + count, 0) ?? 0;
  }

  /** Copies all items, and the changes that are made during the copy. */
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
   * Copies the changes since the last call, and returns true if an application made any of them.
   * Changes that are made during the call may be left for the next one.
   */
  async catchUp(): Promise<boolean> {
    let isWritten = false;
    if (this.changes === null) return isWritten;
    const { from } = this.context.clients;
    // The loop stops once it has copied the changes up to the source's current time, because
    // continuous writes would otherwise keep it running forever. One second is added for the
    // resolution of the server's clock.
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

  /**
   * Copies the current state of the given items to the target, deleting those that no longer exist.
   */
  private async copyAgain(keys: readonly Item[]): Promise<void> {
    if (keys.length === 0) return;
    // Changing the target invalidates the checksums of any comparison in progress.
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
      this.context.remark(
        `${this.name}: the target rejected the item ${JSON.stringify(key)}: ${message}`,
      );
    });
  }

  /**
   * Compares both sides. Changes that are made during the comparison are copied, and not reported
   * as differences.
   */
  async compare(): Promise<Outcome> {
    for (;;) {
      this.state.sums ??= newChecksums(this.state.segments.length);
      const { sums } = this.state;
      await computeChecksums(this.tables, sums, () => this.save());
      const itemCount = this.comparedCount;
      const { keys, isComplete } = await findSuspects(this.tables, sums);
      if (keys.length === 0) return { itemCount, differences: [], isComplete: true };
      await this.catchUp();
      let differences = await this.withoutExpired(await compareItems(this.tables, keys));
      if (this.context.isReplacing && differences.length > 0) {
        await this.copyAgain(differences.map(({ key }) => key));
        differences = await compareItems(this.tables, keys);
      }
      // The checksums are discarded so that the next comparison starts from scratch.
      this.state.sums = null;
      this.save();
      if (isComplete || differences.length > 0) return { itemCount, differences, isComplete };
    }
  }

  /**
   * Resolves the differences that TTL expiry caused, and returns the remaining differences. An item
   * is deleted from the target if it has expired and the source no longer has it.
   *
   * Such items remain because the migration cannot see the source's TTL deletions without a stream.
   * Even with a stream, an item can expire during the comparison.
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
   * Copies the table's settings to the target, and returns descriptions of those that could not be
   * applied. Call it only after both sides match.
   */
  copySettings(): Promise<string[]> {
    return copySettings(this.context.clients, this.name);
  }

  /**
   * Saves the progress in the background. A failure such as a full disk is only reported, because
   * it affects nothing but resuming.
   */
  private save(): void {
    this.context.progress.save().catch(({ message }: Error) => {
      if (!this.hasSaveFailed) this.context.remark(`${this.name}: ${message}`);
      this.hasSaveFailed = true;
    });
  }
}

/** Creates a table unless it already exists, and waits until it is active. */
async function createTable(
  client: ApiClient,
  table: TableDescription,
  isThere: boolean,
): Promise<void> {
  try {
    if (!isThere) await client.request('CreateTable', creationOf(table));
  } catch (error) {
    // ResourceInUseException means that an earlier attempt succeeded but its response was lost.
    if (!isApiError(error, 'ResourceInUseException')) throw error;
  }
  await untilActive(client, table.TableName);
}
