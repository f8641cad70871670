//! Schemas of types whose JSON differs from their fields.

use std::borrow::Cow;

use utoipa::{
    PartialSchema, ToSchema,
    openapi::{
        Ref, RefOr,
        schema::{
            AllOfBuilder, AnyOfBuilder, ArrayBuilder, ObjectBuilder, OneOfBuilder, Schema,
            SchemaType, Type,
        },
    },
};

use super::{
    batch::{BatchItem, BatchItemFields, BatchResult, BatchResultFields},
    list::{ItemMetadata, ListItem, Page},
    metadata::ModeSetting,
    value::Value,
};

/// utoipa takes any type with the name `Value` for arbitrary JSON.
pub(super) type StoredValue = Value;

type Named = Vec<(String, RefOr<Schema>)>;

impl PartialSchema for Value {
    fn schema() -> RefOr<Schema> {
        let json = ObjectBuilder::new()
            .property("data", serde_json::Value::schema())
            .required("data")
            .description(Some("The JSON, byte for byte as it was written."));
        let bytes = ObjectBuilder::new()
            .property("content_type", String::schema())
            .required("content_type")
            .property("data_base64", String::schema())
            .required("data_base64")
            .description(Some("Bytes that are not JSON, with their content type."));
        OneOfBuilder::new().item(json).item(bytes).into()
    }
}

impl ToSchema for Value {
    fn name() -> Cow<'static, str> {
        Cow::Borrowed("StoredValue")
    }
}

impl PartialSchema for BatchItem {
    fn schema() -> RefOr<Schema> {
        BatchItemFields::schema()
    }
}

impl ToSchema for BatchItem {
    fn schemas(schemas: &mut Named) {
        BatchItemFields::schemas(schemas);
    }
}

impl PartialSchema for BatchResult {
    fn schema() -> RefOr<Schema> {
        BatchResultFields::schema()
    }
}

impl ToSchema for BatchResult {
    fn schemas(schemas: &mut Named) {
        BatchResultFields::schemas(schemas);
    }
}

/// A derived schema would have `null` for omitted metadata.
impl PartialSchema for ListItem {
    fn schema() -> RefOr<Schema> {
        let text = |about: &'static str| described(String::schema(), about);
        let flag = |about: &'static str| described(bool::schema(), about);
        let own = ObjectBuilder::new()
            .property("name", text("The last segment of the key, such as `FI`."))
            .required("name")
            .property("key", text("The whole key, such as `iso/3166-1/FI`."))
            .required("key")
            .property("value", flag("Whether the key has a value."))
            .required("value")
            .property("children", flag("Whether there are keys below."))
            .required("children")
            .build();
        let about = "A direct child of a prefix. With `metadata=true`, also the version, times, size and type of its \
                     value.";
        let whole =
            AllOfBuilder::new().item(own.clone()).item(Ref::from_schema_name("ItemMetadata"));
        AnyOfBuilder::new().item(whole).item(own).description(Some(about)).into()
    }
}

impl ToSchema for ListItem {
    fn schemas(schemas: &mut Named) {
        schemas.push((ItemMetadata::name().into_owned(), ItemMetadata::schema()));
    }
}

impl PartialSchema for ModeSetting {
    fn schema() -> RefOr<Schema> {
        let text = ObjectBuilder::new()
            .schema_type(Type::String)
            .pattern(Some("^([c-][d-][w-][r-]){3}$"))
            .description(Some("Twelve letters or dashes, such as `cdwr--wr---r`."));
        let bits = ObjectBuilder::new()
            .schema_type(Type::Integer)
            .minimum(Some(0))
            .maximum(Some(0xFFF))
            .description(Some("The same twelve bits, 0 to 4095."));
        OneOfBuilder::new().item(text).item(bits).into()
    }
}

impl ToSchema for ModeSetting {}

fn described(schema: RefOr<Schema>, about: &str) -> RefOr<Schema> {
    match schema {
        RefOr::T(Schema::Object(mut object)) => {
            object.description = Some(about.to_owned());
            object.into()
        }
        other => other,
    }
}

/// Pages are named after their items, such as `ListItemPage`. A derived schema would name all of them `Page`.
impl<T: ToSchema> PartialSchema for Page<T> {
    fn schema() -> RefOr<Schema> {
        let items = ArrayBuilder::new()
            .items(Ref::from_schema_name(T::name()))
            .description(Some("The items, in the order of the route."));
        let next = "The cursor for the next page, as `after`. `null` on the last page. A page can be empty \
                    and still have one, since a request examines only a limited number of keys.";
        ObjectBuilder::new()
            .property("items", items)
            .required("items")
            .property("next", nullable_text(next))
            .required("next")
            .description(Some("One page of a list."))
            .into()
    }
}

impl<T: ToSchema> ToSchema for Page<T> {
    fn name() -> Cow<'static, str> {
        Cow::Owned(format!("{}Page", T::name()))
    }

    fn schemas(schemas: &mut Named) {
        schemas.push((T::name().into_owned(), T::schema()));
        T::schemas(schemas);
    }
}

fn nullable_text(description: &str) -> ObjectBuilder {
    ObjectBuilder::new()
        .schema_type(SchemaType::from_iter([Type::String, Type::Null]))
        .description(Some(description))
}

const SITES: &str = "The same as `acks` for sites: at how many of them a write must be on disk.";
const COUNT: [Type; 2] = [Type::String, Type::Null];
const NEW_COUNT: [Type; 3] = [Type::String, Type::Integer, Type::Null];

pub(super) fn acks() -> ObjectBuilder {
    let about = "On how many nodes a write must be on disk before it is acknowledged, unless it says so itself. With `null`, it waits up to a second for one other node, and succeeds either way.";
    count(COUNT, "|majority|all", about)
}

pub(super) fn new_acks() -> ObjectBuilder {
    let about = "On how many nodes a write must be on disk before it is acknowledged: a number, `majority` or `all`, or `null`.";
    count(NEW_COUNT, "|majority|all", about)
}

pub(super) fn sites() -> ObjectBuilder {
    count(COUNT, "", SITES)
}

pub(super) fn new_sites() -> ObjectBuilder {
    count(NEW_COUNT, "", SITES)
}

/// A number from 1 to 255, or one of the `words`, each of which follows a bar.
fn count(types: impl IntoIterator<Item = Type>, words: &str, about: &str) -> ObjectBuilder {
    ObjectBuilder::new()
        .schema_type(SchemaType::from_iter(types))
        .pattern(Some(format!("^([1-9][0-9]?|1[0-9]{{2}}|2[0-4][0-9]|25[0-5]{words})$")))
        .description(Some(about))
}
