// Permissions belong to Tansu.Domain; every handler names an operation.
global using Operation = Tansu.Domain.Operation;
global using ResourceType = Tansu.Domain.ResourceType;
