/**
 * Copies the blocks of a store's runs for a backup, while the store is in use. Each page has the same
 * place in the copy.
 *
 * Invariant: the caller keeps the store from releasing pages, so a page that a run has had does not change.
 */
import fs from 'node:fs';
import { blocksSuffix } from '../journal/file-names.ts';
import { setImmediate } from '../system/host-time.ts';
import { BlockFile } from './block-file.ts';
import type { RunTables } from './run-tables.ts';

export class BlockCopy {
  copiedCount = 0;
  private readonly source: RunTables;
  private readonly storePath: string;
  private readonly slicePages: number;
  private readonly syncPages: number;
  /** The pages that are copied, or are being copied. */
  private readonly known = new Set<number>();

  /**
   * @param storePath The store file of the copy.
   * @param slicePages Pages that are copied between two turns.
   * @param syncPages Pages that are copied between two syncs. The caller does the last one.
   */
  constructor(source: RunTables, storePath: string, slicePages: number, syncPages: number) {
    this.source = source;
    this.storePath = storePath;
    this.slicePages = slicePages;
    this.syncPages = syncPages;
  }

  get totalCount(): number {
    return this.known.size;
  }

  /**
   * Copies what the copy lacks of the runs that the store has at the time of the call.
   *
   * @param check Called between two slices. May throw.
   */
  async copyRuns(check: () => void): Promise<void> {
    const all = this.source.runs.flatMap(({ list }) => [...(list?.pages ?? [])]);
    const pages = all.filter((page) => !this.known.has(page));
    for (const page of pages) this.known.add(page);
    const target = new BlockFile(this.storePath);
    try {
      for (let start = 0; start < pages.length; start += this.slicePages) {
        const slice = pages.slice(start, start + this.slicePages);
        target.write(slice, this.source.blocks.readAll(slice));
        this.copiedCount += slice.length;
        if (target.unsyncedCount >= this.syncPages) await this.sync(target);
        else await new Promise<void>((resolve) => setImmediate(resolve));
        check();
      }
    } finally {
      target.close();
    }
  }

  /** The thread does not wait for this sync. */
  private async sync(target: BlockFile): Promise<void> {
    target.unsyncedCount = 0;
    await using file = await fs.promises.open(this.storePath + blocksSuffix, 'r+');
    await file.datasync();
  }
}
