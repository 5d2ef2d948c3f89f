/** Replaces, truncates or deletes entire files of some nodes, as a careless restore or cleanup would. */
import fs from 'node:fs';
import path from 'node:path';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import type { InjectorOptions } from './injector.ts';
import { StoreLayout } from './store-layout.ts';

export class FileInjector implements Disposable {
  readonly hitIds = new Set<number>();
  readonly faultyNodes: readonly string[];
  readonly intactNodes: readonly string[];
  hasTakenEffect = false;
  private readonly options: InjectorOptions;
  private readonly olderDirectories: string[];

  constructor(options: InjectorOptions, olderDirectories: readonly string[]) {
    const { nodes } = options;
    this.options = options;
    this.olderDirectories = [...olderDirectories];
    this.faultyNodes = nodes.slice(0, options.case.faultyCount);
    this.intactNodes = nodes.slice(options.case.faultyCount);
  }

  /** Copies the open cluster, so that an older copy can also come from the current session. */
  takeCopy(): void {
    const { dataDir } = this.options;
    fs.cpSync(dataDir, `${dataDir}-older`, {
      recursive: true,
      filter: (file) => !/\.(lock|sock)$/.test(file),
    });
    this.olderDirectories.push(`${dataDir}-older`);
  }

  inject(): void {
    const { case: one, dataDir, nodes, random, ledger, trace } = this.options;
    const older = random.pick(
      this.olderDirectories.filter((directory) =>
        fs.existsSync(path.join(directory, this.filesOf('a')[0]!)),
      ),
    );
    for (const node of this.faultyNodes) {
      const other = this.intactNodes[0] ?? nodes.find((id) => id !== node)!;
      for (const [index, name] of this.filesOf(node).entries()) {
        const source =
          one.fault === 'foreign copy'
            ? path.join(dataDir, this.filesOf(other)[index]!)
            : path.join(older, name);
        if (!this.damage(path.join(dataDir, name), source)) continue;
        this.hasTakenEffect = true;
        // The logs may still continue a copy from the current session.
        const isOutdated = one.fault.startsWith('older') && older !== `${dataDir}-older`;
        if (name.endsWith('.db') && (isOutdated || one.fault === 'deletion'))
          ledger.unreportedNodes.add(node);
        trace(`${one.fault}: ${name}${one.fault.includes('copy') ? ` from ${source}` : ''}`);
      }
    }
    ledger.hasForeignFile = one.fault === 'foreign copy' && !['log', 'mark'].includes(one.place);
    if (this.mayLoseCommits)
      ledger.recordDamage(
        this.faultyNodes.map((node) => ({
          layout: { node, replicas: new Map() },
          keys: new Set(),
          destroyedKeys: new Set(),
          isUnbounded: true,
          hitsIntents: true,
        })),
      );
  }

  /** Tells the ledger which writes the intact nodes have. The cluster must be closed. */
  reassess(): void {
    const { dataDir, ledger } = this.options;
    if (this.mayLoseCommits)
      ledger.recordSurvivors(this.intactNodes.map((node) => new StoreLayout(dataDir, node)));
  }

  clear(): void {}

  [Symbol.dispose](): void {}

  /** A mark holds no data, but that of another node makes the store look rolled back. */
  private get mayLoseCommits(): boolean {
    const { place, fault } = this.options.case;
    return place !== 'mark' || fault === 'foreign copy';
  }

  private filesOf(node: string): string[] {
    const files = {
      'database file': [`${node}.db`],
      'SQLite WAL': [`${node}.db-wal`],
      log: logSuffixes.map((suffix) => `${node}.db${suffix}`),
      mark: [`marks/${node}.mark`],
    };
    const { place, fault, moment } = this.options.case;
    // After a crash, nothing shows that a mark was restored together with the node's other files.
    if (place === 'all files' && fault.startsWith('older') && moment === 'crash') files.mark = [];
    return Object.entries(files).flatMap(([name, names]) =>
      place === name || place === 'all files' ? names : [],
    );
  }

  /** Returns false if a file that the fault needs does not exist. */
  private damage(file: string, source: string): boolean {
    const { case: one, random } = this.options;
    if (!fs.existsSync(one.fault.includes('copy') ? source : file)) return false;
    if (one.fault === 'deletion') fs.rmSync(file);
    else if (one.fault === 'truncation')
      fs.truncateSync(file, random.chance(0.3) ? 0 : random.int(fs.statSync(file).size + 1));
    else if (
      one.fault === 'older copy in place' ||
      (one.fault === 'foreign copy' && random.chance(0.5))
    )
      fs.writeFileSync(file, fs.readFileSync(source));
    else {
      fs.copyFileSync(source, `${file}.copy`);
      fs.renameSync(`${file}.copy`, file);
    }
    return true;
  }
}
