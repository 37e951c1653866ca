<?xml version="1.0" encoding="utf-8"?>
<!-- Types that Argu creates by reflection, which the native compiler cannot see. There is a line for each type of an
     argument and for each union. -->
<Directives xmlns="http://schemas.microsoft.com/netfx/2013/01/metadata">
  <Application>
    <Assembly Name="Argu">
      <Type Name="Argu.Utils+Existential`1[[System.String, System.Private.CoreLib]]" Dynamic="Required All" />
      <Type Name="Argu.Utils+ShapeArgumentTemplate`1[[Tansu.CommandLine.VerifyArgument, Tansu.CommandLine]]" Dynamic="Required All" />
    </Assembly>
  </Application>
</Directives>
