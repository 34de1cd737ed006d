//! Versions of the protocol: the `vsn` that a client asks for, and those that a serializer supports.

use alloc::string::ToString;
use core::fmt;
use core::str::FromStr;

use crate::error::{RequirementError, VsnError};
use crate::shorten::shorten;

/// A version of the protocol: three numbers, such as 2.0.0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version([u64; 3]);

impl Version {
    /// The version of a client that sends no `vsn`: 1.0.0.
    pub const DEFAULT: Self = Self([1, 0, 0]);
}

impl FromStr for Version {
    type Err = VsnError;

    /// Parses three numbers without leading zeros, as Elixir's `Version` does. Pre-releases such as `2.0.0-rc.1` are
    /// errors, because Phoenix rejects them.
    fn from_str(vsn: &str) -> Result<Self, VsnError> {
        match components(vsn) {
            Some([Some(major), Some(minor), Some(patch)]) => Ok(Self([major, minor, patch])),
            _ => Err(VsnError(shorten(vsn).into())),
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.0;
        write!(f, "{major}.{minor}.{patch}")
    }
}

/// The versions that a serializer supports: `~> 2.0.0` (all 2.0.x), `~> 2.0` (all 2.x), `>= 2.0.0`, or `== 2.0.0`, also
/// written `2.0.0`.
///
/// ```
/// use wingbeat_phoenix::Requirement;
///
/// let requirement: Requirement = "~> 3.0.0".parse()?;
/// assert!(requirement.matches("3.0.7".parse()?));
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Requirement {
    relation: Relation,
    version: Version,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Relation {
    /// `~> 2.0.0`
    SameMinor,
    /// `~> 2.0`
    SameMajor,
    AtLeast,
    Exactly,
}

impl Requirement {
    /// `~> 1.0.0`, the versions of [`V1Json`](crate::V1Json).
    pub const V1: Self = Self { relation: Relation::SameMinor, version: Version([1, 0, 0]) };
    /// `~> 2.0.0`, the versions of [`V2Json`](crate::V2Json).
    pub const V2: Self = Self { relation: Relation::SameMinor, version: Version([2, 0, 0]) };

    /// Returns whether `version` meets the requirement.
    pub fn matches(&self, version: Version) -> bool {
        let Version([major, minor, _]) = self.version;
        match self.relation {
            Relation::SameMinor => version >= self.version && version.0[..2] == [major, minor],
            Relation::SameMajor => version >= self.version && version.0[0] == major,
            Relation::AtLeast => version >= self.version,
            Relation::Exactly => version == self.version,
        }
    }
}

impl FromStr for Requirement {
    type Err = RequirementError;

    fn from_str(text: &str) -> Result<Self, RequirementError> {
        let fail = || RequirementError(text.to_string());
        let text = text.trim();
        let digits = text.find(|character: char| character.is_ascii_digit()).ok_or_else(fail)?;
        let (relation, version) = text.split_at(digits);
        let [Some(major), Some(minor), patch] = components(version).ok_or_else(fail)? else { return Err(fail()) };
        let relation = match (relation.trim(), patch) {
            ("~>", Some(_)) => Relation::SameMinor,
            ("~>", None) => Relation::SameMajor,
            (">=", Some(_)) => Relation::AtLeast,
            ("==" | "", Some(_)) => Relation::Exactly,
            _ => return Err(fail()),
        };
        Ok(Self { relation, version: Version([major, minor, patch.unwrap_or(0)]) })
    }
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Version([major, minor, _]) = self.version;
        match self.relation {
            Relation::SameMinor => write!(f, "~> {}", self.version),
            Relation::SameMajor => write!(f, "~> {major}.{minor}"),
            Relation::AtLeast => write!(f, ">= {}", self.version),
            Relation::Exactly => write!(f, "{}", self.version),
        }
    }
}

/// Parses up to three numbers separated by dots; `None` for any other text.
fn components(text: &str) -> Option<[Option<u64>; 3]> {
    let mut numbers = [None; 3];
    for (index, part) in text.split('.').enumerate() {
        let number = match part.as_bytes() {
            [b'0'] => Some(0),
            [b'1'..=b'9', rest @ ..] if rest.iter().all(u8::is_ascii_digit) => part.parse().ok(),
            _ => None,
        };
        *numbers.get_mut(index)? = Some(number?);
    }
    Some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ch_c7_c8_vsn_ranges() {
        for (vsn, v1, v2) in [
            ("1.0.0", true, false),
            ("1.0.5", true, false),
            ("2.0.0", false, true),
            ("2.0.7", false, true),
            ("1.1.0", false, false),
            ("0.9.0", false, false),
            ("2.1.0", false, false),
            ("3.0.0", false, false),
        ] {
            let version: Version = vsn.parse().unwrap();
            assert_eq!((Requirement::V1.matches(version), Requirement::V2.matches(version)), (v1, v2), "{vsn}");
            assert_eq!(version.to_string(), vsn);
        }
        assert!(Requirement::V1.matches(Version::DEFAULT));
        let huge = "9".repeat(30);
        for vsn in ["2.0", "2", "2.0.0-rc.1", "02.0.0", "2.0.0.0", "abc", "", "9", "2..0", "2.0.", "-1.0.0", &huge] {
            assert!(vsn.parse::<Version>().is_err(), "{vsn}");
        }
    }

    #[test]
    fn ch_m18_requirements() {
        for (requirement, good, bad) in [
            ("~> 3.0.0", "3.0.9", "3.1.0"),
            ("~> 3.1.4", "3.1.4", "3.1.3"),
            ("~> 3.1", "3.9.0", "3.0.9"),
            ("~> 3.1", "3.1.0", "4.0.0"),
            (">= 3.0.0", "4.5.6", "2.9.9"),
            ("3.0.0", "3.0.0", "3.0.1"),
        ] {
            let parsed: Requirement = requirement.parse().unwrap();
            assert_eq!(parsed.to_string(), requirement);
            assert!(parsed.matches(good.parse().unwrap()), "{requirement} {good}");
            assert!(!parsed.matches(bad.parse().unwrap()), "{requirement} {bad}");
        }
        assert_eq!("~>1.0.0".parse(), Ok(Requirement::V1));
        assert_eq!(" == 3.0.0 ".parse::<Requirement>().unwrap().to_string(), "3.0.0");
        for requirement in ["", "~> 3", "~> x", "3.0", "< 3.0.0", "~> 3.0.0 or 4.0.0", "~> 3.0.0.0", "~>"] {
            assert!(requirement.parse::<Requirement>().is_err(), "{requirement}");
        }
    }
}
