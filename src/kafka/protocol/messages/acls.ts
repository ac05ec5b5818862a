import { api, int8, int16, int32, string, structs } from '../schema.ts';

/** The default pattern type is Kafka's `PatternType.LITERAL`. */
const literal = { default: 3 };

/** The fields that select ACLs. A null field matches all. */
const filter = {
  resourceTypeFilter: int8('0+'),
  resourceNameFilter: string('0+', { nullable: '0+' }),
  patternTypeFilter: int8('1+', literal),
  principalFilter: string('0+', { nullable: '0+' }),
  hostFilter: string('0+', { nullable: '0+' }),
  operation: int8('0+'),
  permissionType: int8('0+'),
};

/** The user of an ACL, and what it allows or denies. */
const rule = {
  principal: string('0+'),
  host: string('0+'),
  operation: int8('0+'),
  permissionType: int8('0+'),
};

const resource = {
  resourceType: int8('0+'),
  resourceName: string('0+'),
  patternType: int8('1+', literal),
};

const error = {
  errorCode: int16('0+'),
  errorMessage: string('0+', { nullable: '0+' }),
};

export const describeAclsApi = api({ name: 'DescribeAcls', key: 29, versions: '1-3', flexible: '2+' }, filter, {
  throttleTimeMs: int32('0+'),
  ...error,
  resources: structs({ ...resource, acls: structs(rule)('0+') })('0+'),
});

export const createAclsApi = api(
  { name: 'CreateAcls', key: 30, versions: '1-3', flexible: '2+' },
  {
    creations: structs({
      resourceType: int8('0+'),
      resourceName: string('0+'),
      resourcePatternType: int8('1+', literal),
      ...rule,
    })('0+'),
  },
  {
    throttleTimeMs: int32('0+'),
    results: structs(error)('0+'),
  },
);

export const deleteAclsApi = api(
  { name: 'DeleteAcls', key: 31, versions: '1-3', flexible: '2+' },
  { filters: structs(filter)('0+') },
  {
    throttleTimeMs: int32('0+'),
    filterResults: structs({
      ...error,
      matchingAcls: structs({ ...error, ...resource, ...rule })('0+'),
    })('0+'),
  },
);
