/** The syntax tree of a condition, which expressions and PartiQL share. */
import type { PathOperand, ValueOperand } from './expression-reader.ts';
import type { Comparator } from './token-reader.ts';

export type Operand =
  | PathOperand
  | ValueOperand
  | { readonly kind: 'size'; readonly operand: Operand };

const predicateNames = [
  'attribute_exists',
  'attribute_not_exists',
  'attribute_type',
  'begins_with',
  'contains',
] as const;
export type PredicateName = (typeof predicateNames)[number];

export function isPredicateName(name: string): name is PredicateName {
  return predicateNames.includes(name as PredicateName);
}

export type Condition =
  | { readonly kind: 'and' | 'or'; readonly conditions: readonly Condition[] }
  | { readonly kind: 'not'; readonly condition: Condition }
  | {
      readonly kind: 'compare';
      readonly comparator: Comparator;
      readonly operands: readonly [Operand, Operand];
    }
  | { readonly kind: 'between'; readonly operands: readonly [Operand, Operand, Operand] }
  | { readonly kind: 'in'; readonly operand: Operand; readonly options: readonly Operand[] }
  | {
      readonly kind: 'predicate';
      readonly name: PredicateName;
      readonly operands: readonly Operand[];
    };

export type Node = Operand | Condition;
