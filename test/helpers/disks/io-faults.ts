/**
 * Injects I/O errors into the system calls of child processes, including those of SQLite. A child
 * must be started with {@link IoFaults.env}. Either the parent or the child can then add faults.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash, randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

// These constants describe `struct rule` in io-faults.c.
const OPERATIONS = { read: 1, write: 2, fsync: 3, grow: 4 };
const RULE_COUNT = 32;
const RULE_BYTES = 1024;
const FIELD_BYTES = 8;

export type IoRule = {
  /** `grow` fails writes that need a new block with ENOSPC. The others fail with EIO. */
  readonly operation: keyof typeof OPERATIONS;
  /** The range of bytes that fails. By default, it is the entire file. */
  readonly start?: number;
  readonly end?: number;
  /** The number of matching calls that succeed before the first failure. */
  readonly skip?: number;
  /** The number of failures. By default, calls fail until the fault is cleared. */
  readonly times?: number;
  /** How long the fault lasts after its first failure. Unlike a timer, this works on a blocked thread. */
  readonly durationMs?: number;
  /** Whether the fault ends when a truncation frees the range, as it would free a bad block. */
  readonly endsOnTruncate?: boolean;
} & (
  | {
      /** An existing file. Like a bad block, the fault follows it when it is renamed. */
      readonly file: string;
    }
  | {
      /** A shell pattern for real paths, in which `*` also matches slashes. */
      readonly pattern: string;
    }
);

export interface IoFault extends Disposable {
  /** Returns the number of calls that have failed. */
  failureCount(): number;
  clear(): void;
}

/** The name of the prerequisite that {@link canInjectIoFaults} checks. */
export const IO_FAULTS_PREREQUISITE = 'Linux with a C compiler';

export function canInjectIoFaults(): boolean {
  return process.platform === 'linux' && spawnSync('cc', ['--version']).status === 0;
}

export class IoFaults {
  private readonly file: string;

  private constructor(file: string) {
    this.file = file;
  }

  /** Creates an empty set of rules in a directory that the caller removes and no rule matches. */
  static create(directory: string): IoFaults {
    const file = path.join(directory, `io-faults-${randomUUID()}`);
    fs.writeFileSync(file, Buffer.alloc(RULE_COUNT * RULE_BYTES));
    return new IoFaults(file);
  }

  /** Returns the rules that apply to this process. */
  static inherited(): IoFaults {
    const file = process.env.IO_FAULT_RULES;
    if (file === undefined) throw new Error('this process was started without IoFaults.env');
    return new IoFaults(file);
  }

  /** The variables to add to the environment of a child process. */
  get env(): Record<string, string> {
    return { LD_PRELOAD: compileLibrary(), IO_FAULT_RULES: this.file, UV_USE_IO_URING: '0' };
  }

  inject(rule: IoRule): IoFault {
    const { skip = 0, times = 2 ** 53, start = 0, end = 2 ** 53, durationMs = 2 ** 53 } = rule;
    const rules = fs.readFileSync(this.file);
    let offset = 0;
    while (rules[offset]) offset += RULE_BYTES;
    if (offset === rules.length) throw new Error(`more than ${RULE_COUNT} faults are active`);

    const file = 'file' in rule ? fs.statSync(rule.file, { bigint: true }) : null;
    const identity = file === null ? [0, 0, 0] : [file.dev, file.ino, file.birthtimeNs];
    const fields = BigInt64Array.from(
      [0, 0, skip, times, start, end, ...identity, rule.endsOnTruncate ?? false, durationMs, 0],
      BigInt,
    );
    const pattern = Buffer.from('pattern' in rule ? rule.pattern : '');
    this.write(offset, Buffer.concat([Buffer.from(fields.buffer), pattern], RULE_BYTES));
    // The operation activates the rule, so it is written last.
    this.write(offset, Buffer.of(OPERATIONS[rule.operation]));

    let finalCount: number | null = null;
    const failureCount = (): number => {
      if (finalCount !== null) return finalCount;
      const matches = Number(fs.readFileSync(this.file).readBigInt64LE(offset + FIELD_BYTES));
      return Math.min(Math.max(matches - skip, 0), times);
    };
    const clear = (): void => {
      if (finalCount !== null) return;
      this.write(offset, Buffer.of(0));
      finalCount = failureCount();
    };
    return { failureCount, clear, [Symbol.dispose]: clear };
  }

  private write(offset: number, bytes: Buffer): void {
    const fd = fs.openSync(this.file, 'r+');
    fs.writeSync(fd, bytes, 0, bytes.length, offset);
    fs.closeSync(fd);
  }
}

function compileLibrary(): string {
  const source = path.join(import.meta.dirname, 'io-faults.c');
  const hash = createHash('sha256').update(fs.readFileSync(source)).digest('hex').slice(0, 16);
  const cache = path.join(import.meta.dirname, '../../../node_modules/.cache');
  const library = path.join(cache, `io-faults-${os.arch()}-${hash}.so`);
  if (fs.existsSync(library)) return library;
  fs.mkdirSync(cache, { recursive: true });
  const temporary = `${library}.${randomUUID()}`;
  execFileSync('cc', ['-O1', '-shared', '-fPIC', '-o', temporary, source, '-ldl']);
  fs.renameSync(temporary, library);
  return library;
}
