/**
 * Computes the fingerprint of a check: a hash of its command and of the files that it can read. A result of
 * `.ci/release` stays valid until that hash changes. A check can read these files:
 *
 * - The source, the examples, and the configuration in the root directory.
 * - The programs in `test/` and `bench/` and the pages that it names, directly or through another such file.
 * - All other files in `test/` and `bench/`, such as scripts and archives, if it runs a program there.
 * - Every file, if it lists a directory of the project or has `readsAll`.
 *
 * A test must therefore name a helper or a page in a string, instead of computing its name.
 */
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import type { Check } from './check.ts';

const isSource = (file: string): boolean =>
  /^(actors|examples|lib|workers)\//.test(file) || !/\/|\.md$/.test(file);

/** The sample applications are copied as whole directories. */
const isData = (file: string): boolean =>
  file.startsWith('test/package/consumer/') ||
  (/^(bench|test)\//.test(file) && !/\.ts$|^test\/checks\//.test(file));

/** The files that start a batch of tests. */
const BATCH = ['batch.ts', 'load.ts', 'thread-bundle.ts'].map((name) => `test/together/${name}`);

const COMMENT_LINE = /^\s*(\/\/|\/?\*|#).*/gm;
const FILE_NAME = /[\w./-]+\.(?:js|json|md|ts)\b/g;
const LISTING =
  /\b(?:glob|readdir)(?:Sync)?\((?:[^;]*\bcwd: projectFolder|(?:path\.join\()?(?:projectFolder|import\.meta))/;

export class Fingerprints {
  private readonly directory: string;
  private readonly blobs: ReadonlyMap<string, string>;
  private readonly byBaseName: ReadonlyMap<string, readonly string[]>;
  private readonly contents = new Map<string, { named: string[]; isListing: boolean }>();
  private readonly hashes: Readonly<Record<'source' | 'data' | 'all', string>>;

  /** @param blobs The hash of each file's content, by its path relative to `directory`. */
  constructor(directory: string, blobs: ReadonlyMap<string, string>) {
    this.directory = directory;
    this.blobs = blobs;
    const files = [...blobs.keys()];
    this.byBaseName = Map.groupBy(files, (file) => path.posix.basename(file));
    this.hashes = {
      source: this.hash(files.filter(isSource)),
      data: this.hash(files.filter(isData)),
      all: this.hash(files),
    };
  }

  of(check: Check): string {
    const { source, data, all } = this.hashes;
    const files = new Set(this.rootsOf(check).filter((file) => this.isNamed(file)));
    let readsAll = check.kind === 'command' && check.readsAll === true;
    for (const file of files) {
      const { named, isListing } = this.read(file);
      for (const other of named) files.add(other);
      readsAll ||= isListing && !(check.kind === 'tests' && check.page !== undefined);
    }
    const command = check.kind === 'command' ? check.argv : check.kind === 'tests' && check.tests;
    const inputs = readsAll ? [all] : [source, files.size > 0 && data];
    return this.hash([...files].sort(), JSON.stringify([command, ...inputs]));
  }

  private rootsOf(check: Check): readonly string[] {
    if (check.kind === 'mutant') return ['test/mutants/main.ts', ...BATCH, ...check.inputs];
    if (check.kind === 'tests') return [check.tests.file, check.page ?? '', ...BATCH];
    return [...check.argv, ...(check.env?.NODE_OPTIONS === undefined ? [] : BATCH)];
  }

  /** True for a file that counts only for the checks that name it. */
  private isNamed(file: string): boolean {
    return this.blobs.has(file) && !isSource(file);
  }

  private read(file: string): { named: string[]; isListing: boolean } {
    return this.contents.get(file) ?? this.contents.set(file, this.parse(file)).get(file)!;
  }

  private parse(file: string): { named: string[]; isListing: boolean } {
    if (/\.(json|md|txt)$/.test(file)) return { named: [], isListing: false };
    const code = fs.readFileSync(path.join(this.directory, file), 'utf8').replace(COMMENT_LINE, '');
    const named = (code.match(FILE_NAME) ?? []).flatMap((name) => {
      const beside = path.posix.join(path.posix.dirname(file), name);
      if (this.blobs.has(beside)) return [beside];
      // A mutant's definition names its test, which the other mutants do not run.
      if (file.startsWith('test/mutants/gallery/')) return [];
      const end = `/${name.replace(/^[./]+/, '')}`;
      const candidates = this.byBaseName.get(path.posix.basename(name)) ?? [];
      return candidates.filter((other) => `/${other}`.endsWith(end) || end.endsWith(`/${other}`));
    });
    return { named: named.filter((other) => this.isNamed(other)), isListing: LISTING.test(code) };
  }

  private hash(files: readonly string[], start = ''): string {
    const hash = createHash('sha256').update(start);
    for (const file of files) hash.update(`\0${file}\0${this.blobs.get(file)}`);
    return hash.digest('hex').slice(0, 32);
  }
}
