namespace Tansu.Domain.Schemas

open Tansu.Domain

/// The demand of a topic on the keys or on the values of its records.
type SchemaRule = {
    /// Whether the rule is about keys.
    IsAboutKeys: bool
    /// The subject that must have the schema, or the beginning of its name.
    RuleSubject: string
    /// Whether the subject's name ends with the name of the record's type, such as `shop.Order`.
    AppendsTypeName: bool
    /// Whether each record names its schema, in Confluent's framing. Otherwise the subject's latest version counts.
    NamesSchema: bool
    /// The Protobuf message of records that do not name their schema; empty if the topic specifies none.
    RuleMessage: string
    /// Whether the bytes must fit the schema.
    ChecksData: bool
}

/// Reads the configurations of schema validation.
[<RequireQualifiedAccess>]
module SchemaRules =
    /// The rules of a topic; mostly none.
    let ofTopic (topic: string) (configs: Map<string, string>) = [|
        for part in [ "key"; "value" ] do
            let setting name = TopicConfig.effective name configs
            let isFramed = setting $"confluent.{part}.schema.validation" = "true"
            let subject = setting $"tansu.{part}.schema.subject"

            let strategy =
                if isFramed then
                    setting $"confluent.{part}.subject.name.strategy"
                else
                    TopicConfig.TopicNameStrategy

            if isFramed || subject <> "" then
                {
                    IsAboutKeys = (part = "key")
                    RuleSubject =
                        match strategy with
                        | TopicConfig.RecordNameStrategy -> ""
                        | TopicConfig.TopicRecordNameStrategy -> $"{topic}-"
                        | _ when subject = "" -> $"{topic}-{part}"
                        | _ -> SubjectName.qualify "" subject
                    AppendsTypeName = (strategy <> TopicConfig.TopicNameStrategy)
                    NamesSchema = isFramed
                    RuleMessage = setting $"tansu.{part}.schema.message"
                    ChecksData = not isFramed || setting "tansu.schema.validation" = "data"
                }
    |]
